// The topic of orders, and the schema of its bodies. Producers and consumers share this file.

import { type StandardSchema, TypedTopic } from 'gantry/client';

export interface Order {
  readonly id: string;
  readonly cents: number;
}

/** It is written by hand so that the example needs no library. With Zod it is `z.object({ id: z.string(), ... })`. */
const schema: StandardSchema<Order> = {
  '~standard': {
    version: 1,
    vendor: 'example',
    validate(value) {
      const { id, cents } = (value ?? {}) as Record<string, unknown>;
      if (typeof id !== 'string' || !/^[\w-]{1,40}$/.test(id)) {
        return { issues: [{ message: 'is no id', path: ['id'] }] };
      }
      if (!Number.isSafeInteger(cents) || Number(cents) <= 0) {
        return { issues: [{ message: 'must be a positive whole number', path: ['cents'] }] };
      }
      return { value: { id, cents: Number(cents) } };
    },
  },
};

export const orders: TypedTopic<Order> = new TypedTopic('orders', schema);
