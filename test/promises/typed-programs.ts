// Programs whose types depend on inference, which a comparison of declarations can't judge. Each must compile against
// the releases that it names, and against today's package.

export interface TypedProgram {
  readonly name: string;
  readonly releases: readonly string[];
  readonly text: string;
}

const BEFORE_OBJECT_BODIES = ['be74fbf', '323cf92'];
const SINCE_OBJECT_BODIES = ['2dfedd74', '4327c724', '516793fa'];
const ALL = [...BEFORE_OBJECT_BODIES, ...SINCE_OBJECT_BODIES];

export const TYPED_PROGRAMS: readonly TypedProgram[] = [
  {
    name: 'fake-of-send',
    releases: BEFORE_OBJECT_BODIES,
    text: `import type { Producer, SendResult } from 'gantry/client';
      export const sizes: number[] = [];
      export const fake: Pick<Producer, 'send'> = {
        async send(message) { sizes.push(message.body.length); return {} as SendResult; },
      };`,
  },
  {
    name: 'parameter-of-send',
    releases: BEFORE_OBJECT_BODIES,
    text: `import type { Message, Producer } from 'gantry/client';
      declare const given: Parameters<Producer['send']>[0];
      export const sent: Message[] = [given];`,
  },
  {
    name: 'fake-that-reads-properties',
    releases: BEFORE_OBJECT_BODIES,
    text: `import type { Producer } from 'gantry/client';
      export const fake: Pick<Producer, 'sendOneway'> = {
        async sendOneway(message) { console.log(message.properties?.['tenant']); },
      };`,
  },
  {
    name: 'reader-of-a-reply',
    releases: BEFORE_OBJECT_BODIES,
    text: `import type { Reply } from 'gantry/client';
      export function lengthOf(reply: Reply): number {
        return typeof reply === 'string' || reply instanceof Uint8Array ? reply.length : reply.body.length;
      }`,
  },
  {
    name: 'reader-of-a-message-to-publish',
    releases: ['323cf92'],
    text: `import type { Message } from 'gantry/client';
      import type { MessageToPublish } from 'gantry/testing';
      declare const fields: Exclude<MessageToPublish, string | Uint8Array>;
      export const message: Message = { ...fields, topic: 'orders' };`,
  },
  {
    name: 'wrapper-of-receive-and-poll',
    releases: BEFORE_OBJECT_BODIES,
    text: `import type { PullConsumer, SimpleConsumer } from 'gantry/client';
      declare function timed<Args extends unknown[], Result>(call: (...args: Args) => Result): (...args: Args) => Result;
      declare const simple: SimpleConsumer, pull: PullConsumer;
      export const received = timed(simple.receive.bind(simple))(8, 10_000);
      export const polled = timed(pull.poll.bind(pull))(1000, 8);`,
  },
  {
    name: 'fake-of-receive',
    releases: BEFORE_OBJECT_BODIES,
    text: `import type { ReceivedMessage, SimpleConsumer } from 'gantry/client';
      declare const waiting: ReceivedMessage[];
      export const fake: Pick<SimpleConsumer, 'receive'> = { receive: async (count = 16) => waiting.splice(0, count) };`,
  },
  {
    name: 'fake-of-poll',
    releases: BEFORE_OBJECT_BODIES,
    text: `import type { PullConsumer } from 'gantry/client';
      export const fake: Pick<PullConsumer, 'poll'> = { poll: async (_timeoutMs?: number) => [] };`,
  },
  {
    name: 'new-broker-error',
    releases: BEFORE_OBJECT_BODIES,
    text: `import { BrokerError } from 'gantry/client';
      export const busy = new BrokerError('sending', 'b:1', { code: 2, remark: 'busy', version: 0, ext: {}, body: Uint8Array.of() });`,
  },
  {
    name: 'id-of-a-finding',
    releases: ['323cf92'],
    text: `import type { Finding, FindingId } from 'gantry/broker';
      export const idsOf = (findings: Finding[]): FindingId[] => findings.map(({ id }) => id);`,
  },
  {
    name: 'finding-with-an-id-of-its-own',
    releases: SINCE_OBJECT_BODIES,
    text: `import type { Finding, FindingId } from 'gantry/broker';
      export const own: Finding = { id: 'mine', severity: 'note', figures: {}, text: '', advice: '' };
      export const pages: Partial<Record<FindingId, boolean>> = { 'slow-sync': true, 'backup-behind': false };`,
  },
  {
    name: 'object-bodies-and-options',
    releases: SINCE_OBJECT_BODIES,
    text: `import type { OutgoingMessage, Producer, PullConsumer, Reply, SimpleConsumer } from 'gantry/client';
      import type { MessageToPublish, TestBroker } from 'gantry/testing';
      declare const producer: Producer, simple: SimpleConsumer, pull: PullConsumer, broker: TestBroker;
      declare const outgoing: OutgoingMessage;
      export const given: Parameters<Producer['send']>[0] = outgoing;
      export const reply: Reply = { body: 'x', properties: new Map(), deliverAt: new Date() };
      export const published: MessageToPublish = reply;
      export const calls = [
        producer.send(outgoing), broker.publish('orders', published),
        simple.receive({ maxMessages: 4 }), simple.receive(4), pull.poll({ maxMessages: 4 }), pull.poll(100),
      ];
      // @ts-expect-error A call is still checked.
      producer.send({ topic: 1, body: 'x' });`,
  },
  {
    name: 'strict-readers-of-keys',
    releases: ['323cf92', '2dfedd74'],
    text: `import type { Reply } from 'gantry/client';
      import type { MessageToPublish } from 'gantry/testing';
      export function keysOf(one: Reply | MessageToPublish): string[] {
        if (typeof one === 'string' || one instanceof Uint8Array) return [];
        return typeof one.keys === 'string' ? [one.keys] : (one.keys ?? []).map((key) => key.trim());
      }
      // @ts-expect-error A body is text or bytes.
      export const reply: Reply = { body: 17 };
      // @ts-expect-error The same holds here.
      export const published: MessageToPublish = 17;`,
  },
  {
    name: 'reply-as-json',
    releases: ['2dfedd74'],
    text: `import type { Producer, ReceivedMessage, Reply } from 'gantry/client';
      export const replies: Reply[] = [{ json: { price: 42 }, tags: 'ok' }, { bodyBase64: 'eA==' }];
      export const answer = (producer: Producer, request: ReceivedMessage, reply: Reply) => producer.reply(request, reply);`,
  },
  {
    name: 'fake-and-subclass-of-the-calls-on-jobs',
    releases: ['a51c6e2c', '8293a9ea'],
    text: `import { AdminClient, type JobActionOptions, type JobList, type JobListOptions } from 'gantry/client';
      import type { TestBroker } from 'gantry/testing';
      declare const canned: JobList, admin: AdminClient;
      export const fake: Pick<AdminClient, 'listJobs'> & Pick<TestBroker, 'listJobs'> = { listJobs: async () => canned };
      export const dry: Pick<AdminClient, 'retryJobs'> = {
        retryJobs: (group, options) => admin.retryJobs(group, { ...options, dryRun: true }),
      };
      export class Audited extends AdminClient {
        override listJobs(group: string, options?: JobListOptions) { return super.listJobs(group, options); }
        override dropJobs(group: string, options?: JobActionOptions) { return super.dropJobs(group, options); }
      }`,
  },
  {
    name: 'user-of-the-context',
    releases: ALL,
    text: `import { type Broker, type BrokerContext, createBrokerContext, registerProcessors } from 'gantry/broker';
      declare const broker: Broker;
      const context: BrokerContext = broker.context;
      export const names: string[] = [...context.topics.all()].map((topic) => topic.topicName);
      export const offset: number = context.offsets.query('billing', 'orders', 0);
      export const level: number = context.schedule.maxDelayLevel;
      export const popped: number = context.pop.queues.inFlight('orders', 'billing', 0);
      registerProcessors({ register() {} }, createBrokerContext({ ...context, settings: undefined!, registerTopics: (all) => all.length }));`,
  },
];
