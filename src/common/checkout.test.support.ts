/** The folder of the repository, wherever the tests were built. It has forward slashes on Windows too. */
export const CHECKOUT: string = import.meta.dirname
  .replaceAll('\\', '/')
  .replace(/\/(dist|\.build\/[^/]+)\/src\/common$/, '');
