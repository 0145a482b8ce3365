// Lets a parameter accept more than it did in an earlier release, without breaking the programs that derive types from
// it.

import type { MessageContent } from './outgoing.ts';

/**
 * The type of a parameter that accepts more now than in an earlier release. The method declares `<Call extends boolean
 * = true>`, so a call is checked against `T`. Where no call is involved, as in a fake of the method or in
 * `Parameters<...>`, `Call` is `boolean` and the type is `any`. No other type would do there: older programs read the
 * parameter as the narrow type, and newer ones assign the wide type to it.
 */
// biome-ignore lint/suspicious/noExplicitAny: see above
export type Accepted<T, Call extends boolean> = Call extends true ? T : any;

/** A field that older programs read as a narrow type, and to which newer ones assign a wide one. */
type Widened = Accepted<never, false>;

/** The fields of a message that has a `body`, without its topic. With a topic they are a `Message`. */
export interface ContentWithBody extends Omit<MessageContent, 'body' | 'tags' | 'properties' | 'deliverAt'> {
  body: Uint8Array | string;
  tags?: string;
  /** An object or a Map of strings. */
  properties?: Widened;
  /** A Date, or ms since the Unix epoch. */
  deliverAt?: Widened;
}

/** The fields of a message whose body is given as `json` or `bodyBase64`. */
export type ContentWithoutBody = Omit<MessageContent, 'body'> & { body?: Widened } & (
    | { json: unknown }
    | { bodyBase64: string }
  );
