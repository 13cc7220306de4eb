// The selected path in the URL, as #path=config.features. Browsers do not send the fragment, so keys
// stay out of proxy logs and are not subject to limits on the request line.
import { report } from './banner.js';
import { parsePath, pathText } from './text.js';

const textInURL = () => new URLSearchParams(location.hash.slice(1)).get('path') ?? '';

/** pathInURL returns the path that the URL selects. If that is malformed, it reports so and returns the root. */
export function pathInURL() {
  const path = parsePath(textInURL());
  report('url', path ? [] : [{
    kind: 'warn', title: 'The path in the URL is not valid.',
    effect: 'The page shows the root instead. Separate keys with dots, and quote a key that contains one: hosts."example.com".',
  }]);
  return path ?? [];
}

/** pushPath adds a history entry for a path, unless the URL already selects it. */
export function pushPath(path) {
  report('url', []);
  const text = pathText(path);
  if (text === textInURL()) return;
  const url = new URL(location);
  url.hash = text && String(new URLSearchParams({ path: text }));
  history.pushState(null, '', url);
}
