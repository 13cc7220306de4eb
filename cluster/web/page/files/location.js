// The selection in the URL, as #path=config.features. Browsers do not send the fragment, so keys
// stay out of proxy logs and are not subject to limits on the request line.
import { report } from './banner.js';
import { parsePath, pathText } from './text.js';

const parameters = () => new URLSearchParams(location.hash.slice(1));

/** inURL returns a parameter of the fragment, or the empty text. */
export const inURL = (name) => parameters().get(name) ?? '';

/** pathInURL returns the path that the URL selects. If that is malformed, it reports so and returns the root. */
export function pathInURL() {
  const path = parsePath(inURL('path'));
  report('url', path ? [] : [{
    kind: 'warn', title: 'The path in the URL is not valid.',
    effect: 'The page shows the root instead. Separate keys with dots, and quote a key that contains one: hosts."example.com".',
  }]);
  return path ?? [];
}

/** pushURL adds a history entry with the given parameters changed, unless the URL already has them. The empty text removes one. */
export function pushURL(changes) {
  if (Object.entries(changes).every(([name, text]) => text === inURL(name))) return;
  const url = new URL(location);
  url.hash = String(new URLSearchParams(Object.entries({ ...Object.fromEntries(parameters()), ...changes }).filter(([, text]) => text)));
  history.pushState(null, '', url);
}

/** linkTo returns the relative URL of an item in the overview. */
export const linkTo = (path) => `#${new URLSearchParams({ path: pathText(path) })}`;

/** pushPath adds a history entry for an item in the overview. */
export function pushPath(path) {
  report('url', []);
  pushURL({ view: '', path: pathText(path) });
}
