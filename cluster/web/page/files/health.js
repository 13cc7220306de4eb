// Polls the health of the node and its cluster once a second.
import { Problem, get, onSignOut, pause, visibleAgain } from './api.js';
import { diagnose, notReady, unreachable } from './diagnose.js';
import { pollMirrors } from './mirrors.js';

/**
 * followHealth calls polled with {findings, status, members, mirrors, down} after each poll. The status, members
 * and mirrors are missing if the node did not provide them. If the user may not read them, it calls forbidden and continues
 * with the readiness probe, which needs no permission.
 */
export async function followHealth(polled, forbidden) {
  let poll = pollCluster;
  onSignOut(() => { poll = pollCluster; });
  for (;;) {
    await visibleAgain();
    try {
      polled(await poll());
    } catch (error) {
      if (error.name === 'AbortError') continue; // the node was switched, or the tab hidden
      if (error.code === 'forbidden' && poll === pollCluster) {
        poll = pollReadiness;
        forbidden();
        continue;
      }
      // A Problem without a code comes from a proxy.
      polled(error instanceof Problem && error.code ? { findings: [notReady(error.code, error.message)] } : { findings: [unreachable()], down: true });
    }
    await pause(1000);
  }
}

async function pollCluster() {
  // The survey can take as long as the election timeout, so the status is fresher if it comes second.
  const [{ members }, mirrors] = await Promise.all([get('v1/survey'), pollMirrors()]);
  const status = await get('v1/status');
  return { findings: diagnose(status, members), status, members, mirrors, down: status.role === 'stopped' };
}

async function pollReadiness() {
  await get('readyz');
  return { findings: [] };
}
