import { type NameBytes, nameBytes } from './properties.ts';
import { PropertyName } from './property-names.ts';

/** The names of `PropertyName`, in the form that a `PropertyTable` takes. */
export const PropertyBytes = Object.fromEntries(
  Object.entries(PropertyName).map(([key, name]) => [key, nameBytes(name)]),
) as Readonly<Record<keyof typeof PropertyName, NameBytes>>;
