/**
 * While the members of a group start, stop or elect a master, they fail to reach each other for a moment. Such a
 * failure gets a warning only if it has lasted this long.
 */
export const PASSING_TROUBLE_MS = 5000;
