// A fingerprint has two short hashes for each field of a definition: one of its name, and one of its value. So it tells
// later which fields were changed, added or removed. A password is left out, since its hash would allow guessing it.

import { createHash } from 'node:crypto';
import { type Definition, only } from '../../definitions/index.ts';

export function fingerprintOf(definition: Definition): string {
  const fields = Object.entries(definition).filter(([field]) => field !== 'password');
  return fields.map(([field, value]) => hash(field) + hash(value)).join(' ');
}

export function hasChanged(definition: Definition, field: string, print: string): boolean {
  const name = hash(field);
  const then = print.split(' ').find((one) => one.startsWith(name));
  return field !== 'password' && then !== (field in definition ? name + hash(definition[field]) : undefined);
}

export function hasLostFields(definition: Definition, print = ''): boolean {
  const names = Object.keys(definition).map(hash);
  return print.split(' ').some((one) => one !== '' && !names.some((name) => one.startsWith(name)));
}

export function changedSince(definition: Definition, print = ''): Definition {
  return only(definition, (field) => hasChanged(definition, field, print));
}

function hash(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('base64url').slice(0, 6);
}
