// The second click of a double click would repeat or undo an action, or reach whatever has moved under the pointer:
// the next row, or the button of a confirmation.

/** ignoreRepeatedClicks makes every button act once for a double click, unless it has the attribute data-repeats. */
export function ignoreRepeatedClicks() {
  addEventListener('click', (event) => {
    if (event.detail < 2 || !event.target.closest('button:not([data-repeats])')) return;
    event.preventDefault();
    event.stopPropagation();
  }, { capture: true });
}
