// A program may assign to the objects that it gets. A getter without a setter then throws, also for a name that was free
// in the release. So no such getter may be new on the values that a handler or a caller gets.

import { silentLogger } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import type { Check, Subject } from './check.ts';
import type { Package } from './releases.ts';

type Client = typeof import('../../src/entry/client.ts');
type Testing = typeof import('../../src/entry/testing.ts');

/** Returns one object of each kind that the package has. */
async function objectsOf(gantry: Package): Promise<Record<string, object>> {
  const { Producer, PushConsumer, Worker } = await gantry.load<Client>('gantry/client');
  const broker = await (await gantry.load<Testing>('gantry/testing')).startBroker({ topics: ['T'] });
  const shared = { namesrvAddr: broker.namesrvAddress, logger: silentLogger };
  const options = (group: string) => ({ ...shared, group, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' }) as const;
  const objects: Record<string, object> = {};
  const note =
    <T>(kind: string, status: T) =>
    async (messages: object, context: object): Promise<T> => {
      Object.assign(objects, { [`${kind} message`]: [messages].flat()[0], [`${kind} context`]: context });
      return status;
    };
  const producer = new Producer({ ...shared, group: 'P' });
  const consumers = [
    new PushConsumer({ ...options('A'), listener: note('concurrent', 'CONSUME_SUCCESS' as const) }),
    new PushConsumer({ ...options('B'), orderlyListener: note('orderly', 'SUCCESS' as const) }),
    ...(Worker === undefined ? [] : [new Worker({ ...options('C'), handler: note('Worker', undefined) })]),
  ];
  try {
    await producer.start();
    const message = { topic: 'T', body: 'x' };
    const result = await producer.send(message);
    const batch = await producer.sendBatch([message]);
    const error = await producer.send({ ...message, topic: '?' }).catch((thrown) => thrown);
    for (const consumer of consumers) {
      consumer.subscribe('T');
      await consumer.start();
    }
    await until(() => Object.keys(objects).length === 2 * consumers.length, { everyMs: 10 });
    return { ...objects, result, batch, error, queue: result.queue };
  } finally {
    await Promise.all([producer, ...consumers].map((client) => client.close()));
    await broker.stop();
  }
}

/** Returns the names whose assignment throws. `*` stands for every new name. */
function unassignable(object: object): string[] {
  const names = Object.isExtensible(object) ? [] : ['*'];
  for (let owner = object; owner !== null; owner = Object.getPrototypeOf(owner)) {
    for (const [name, { set, writable }] of Object.entries(Object.getOwnPropertyDescriptors(owner))) {
      if (!writable && set === undefined) names.push(name);
    }
  }
  return names;
}

export function assignments({ current, released }: Subject): Check[] {
  const run = async () => {
    const before = Object.entries(await objectsOf(released));
    const now = await objectsOf(current);
    const breaks = before.flatMap(([kind, object]) =>
      unassignable(now[kind]!)
        .filter((name) => !unassignable(object).includes(name))
        .map((name) => ({ id: `assignment to ${name} of the ${kind}` })),
    );
    return { compared: before.length, breaks };
  };
  return [{ name: 'assignments', run }];
}
