// The remaining time of a TTL. The page reads it again instead of counting down, because a renewal
// creates no revision and the cluster's clock stops without a leader.
import { write } from './dom.js';

const units = [['d', 86400], ['h', 3600], ['min', 60], ['s', 1]];

/** duration formats seconds, rounded up, in at most two adjacent units, such as "2 h 5 min". */
export function duration(seconds) {
  let rest = Math.max(1, Math.ceil(seconds));
  const first = units.findIndex(([, size]) => rest >= size);
  return units.slice(first, first + 2).flatMap(([unit, size]) => {
    const n = Math.floor(rest / size);
    rest %= size;
    return n ? [`${n} ${unit}`] : [];
  }).join(' ');
}

/** showTTL writes the remaining time of a listing entry into an element of class "ttl", or empties it. */
export const showTTL = (element, entry) => write(element, entry?.ttl ? `expires in ${duration(entry.ttl)}` : '');

/** hasTTL reports whether a remaining time is shown inside an element. */
export const hasTTL = (element) => !!element.querySelector('.ttl:not(:empty)');
