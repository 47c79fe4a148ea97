// Gives a field the focus when it appears. The `autofocus` attribute works only once for each page.

/**
 * Use it as `ref`, which is called before the field is in the page.
 * @param {HTMLElement | null} field
 */
export const focused = (field) => queueMicrotask(() => field?.focus());
