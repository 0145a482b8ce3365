// Decides what makes a request malformed (RFC 9113, 8.2 and 8.3). The kind of a header is worked out once, when its
// bytes are decoded. So a header that is sent as an index into the table costs only a few operations on bits.

/** The bits of a header. A block has the bits of all its headers. */
export const FieldKind = {
  METHOD: 1,
  SCHEME: 2,
  PATH: 4,
  AUTHORITY: 8,
  /** Any header whose name does not begin with a colon. */
  REGULAR: 16,
  MALFORMED: 32,
} as const;

const REQUIRED = FieldKind.METHOD | FieldKind.SCHEME | FieldKind.PATH;
const PSEUDO = REQUIRED | FieldKind.AUTHORITY;

const KINDS: ReadonlyMap<string, number> = new Map([
  [':method', FieldKind.METHOD],
  [':scheme', FieldKind.SCHEME],
  [':path', FieldKind.PATH],
  [':authority', FieldKind.AUTHORITY],
  // These headers control an HTTP/1 connection, and HTTP/2 forbids them.
  ['connection', FieldKind.MALFORMED],
  ['proxy-connection', FieldKind.MALFORMED],
  ['keep-alive', FieldKind.MALFORMED],
  ['transfer-encoding', FieldKind.MALFORMED],
  ['upgrade', FieldKind.MALFORMED],
]);

/** A name consists of visible ASCII, without the colon and upper-case letters. */
const REGULAR_NAME = /^[!-9;-@[-~]+$/;
const FORBIDDEN_IN_VALUE = /[\0\r\n]/;

export function kindOfName(name: string): number {
  return KINDS.get(name) ?? (REGULAR_NAME.test(name) ? FieldKind.REGULAR : FieldKind.MALFORMED);
}

export function isValidValue(name: string, value: string): boolean {
  if (name === 'te') return value === 'trailers';
  if (name === 'content-length') return /^\d{1,15}$/.test(value);
  return !FORBIDDEN_IN_VALUE.test(value) && (value !== '' || name !== ':path');
}

/** Adds a header to the bits of its block. A pseudo-header may come only once, and only before all regular ones. */
export function withField(fields: number, kind: number): number {
  const isMisplaced = (kind & PSEUDO) !== 0 && (fields & (kind | FieldKind.REGULAR)) !== 0;
  return fields | (isMisplaced ? FieldKind.MALFORMED : kind);
}

export function isRequest(fields: number): boolean {
  return (fields & (REQUIRED | FieldKind.MALFORMED)) === REQUIRED;
}

export function areTrailers(fields: number): boolean {
  return (fields & (PSEUDO | FieldKind.MALFORMED)) === 0;
}
