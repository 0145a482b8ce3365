// Keeps the text of a consumer's last error in the properties of a retry or a dead letter.

import { MAX_PROPERTIES_BYTES } from './layout.ts';
import { propertiesText } from './properties.ts';
import { PropertyName } from './property-names.ts';

/** A longer error is truncated to this many characters. */
export const MAX_LAST_ERROR_LENGTH = 500;
/** The broker adds properties of its own to a retry, which must still fit after the error. */
const RESERVED_BYTES = 1024;

/** Returns a text that a property can hold: bounded, and without the characters that separate properties. */
export function lastErrorText(text: string): string {
  const bounded = text.length > MAX_LAST_ERROR_LENGTH ? `${text.slice(0, MAX_LAST_ERROR_LENGTH - 1)}…` : text;
  return bounded
    .replaceAll('\u0001', ' ')
    .replaceAll('\u0002', ' ')
    .replace(/\p{Surrogate}/gu, '\ufffd');
}

/**
 * Replaces the last error. Without a text, the error of an earlier delivery is removed, because it is not the last one.
 * The error is left out if the message could not be stored with it.
 */
export function setLastError(properties: Map<string, string>, text: string | undefined): void {
  properties.delete(PropertyName.LAST_ERROR);
  if (text === undefined || text === '') return;
  const value = lastErrorText(text);
  if (Buffer.byteLength(propertiesText(properties) + value) + RESERVED_BYTES <= MAX_PROPERTIES_BYTES) {
    properties.set(PropertyName.LAST_ERROR, value);
  }
}
