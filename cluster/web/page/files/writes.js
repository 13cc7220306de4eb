// The writes of this tab, and what their failures mean.
import { Problem, post } from './api.js';

let pending = 0;
/** newest is the revision of the last write. unplaced counts the writes, or possible writes, whose revision is unknown. */
let [newest, unplaced] = [0, 0];

/** submit is like post for a request that writes. The request continues if the tab is hidden. */
export async function submit(path, body) {
  pending++;
  try {
    const response = await post(path, body, { detached: true, timeout: 65_000 });
    if (response.revision) newest = response.revision;
    else unplaced++;
    return response;
  } catch (error) {
    if (!isRejection(error)) unplaced++;
    throw error;
  } finally {
    pending--;
  }
}

/** ownWritesAfter returns a function that reports whether this tab may have written after a revision that it has just read. */
export function ownWritesAfter(revision) {
  const before = unplaced;
  return () => pending > 0 || newest > revision || unplaced !== before;
}

/** isRejection reports whether an error proves that a write was not applied. A Problem without a code comes from a proxy. */
const isRejection = (error) => error instanceof Problem && !!error.code && error.code !== 'outcome_unknown';

/** causeOf describes an error of a request. */
export function causeOf(error) {
  if (error.name === 'AbortError') return 'The request was interrupted.';
  if (!(error instanceof Problem && error.code)) return 'The node did not respond.';
  return error.code === 'timeout' ? `The cluster did not respond in time (${error.message}).` : `Reason: ${error.message}`;
}

/** writeFailure describes the error of a write, and first says whether anything was written. A request of several writes can fail halfway. */
export function writeFailure(error, several = false) {
  if (!isRejection(error)) return `The change may have been written. Check whether it took effect before you repeat it. ${causeOf(error)}`;
  return `${several ? 'A part of the change may have been written.' : 'Nothing was written.'} ${causeOf(error)}`;
}
