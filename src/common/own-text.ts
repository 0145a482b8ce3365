/**
 * Returns a copy of a string that shares no memory with another string. V8 represents a substring as a reference to the
 * whole string, so keeping one property of a message would keep the text of all its properties.
 */
export function ownText(text: string): string {
  return Buffer.from(text, 'utf16le').toString('utf16le');
}
