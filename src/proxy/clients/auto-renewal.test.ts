import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FakeClock, silentLogger } from '../../common/index.ts';
import { RequestCode } from '../../remoting/index.ts';
import type { BrokerRequest, Brokers } from '../brokers/brokers.ts';
import { readHandle, visibleAt } from '../messages/receipt-handles.ts';
import { defaultProxyConfig } from '../proxy-config.ts';
import { AutoRenewal } from './auto-renewal.ts';
import type { ClientSession } from './client-session.ts';
import { ClientSessions } from './client-sessions.ts';

const MINUTE = 60_000;

test('a message stays out of sight while its client works on it, and is given back when that has gone', async () => {
  const clock = new FakeClock();
  const asked: BrokerRequest[] = [];
  const link = {
    async ask(request: BrokerRequest) {
      asked.push(request);
      const ext = { popTime: String(clock.now()), invisibleTime: String(request.ext['invisibleTime']), reviveQid: '0' };
      return { code: 0, remark: undefined, ext, body: new Uint8Array(0), version: 0 };
    },
  };
  const session = { clientId: 'c', link, isSilent: false, silentMs: 0 } as unknown as ClientSession;
  const logger = new CollectingLogger();
  const brokers = { group: async () => undefined } as unknown as Brokers;
  const renewal = new AutoRenewal({ config: defaultProxyConfig(), clock, logger, brokers });
  const handle = readHandle(`5 ${clock.now()} ${MINUTE} 0 0 broker-a 1 7 4096`);
  const held = { group: 'g', topic: 't', messageId: 'id', handle, liteTopic: null };
  renewal.add(session, held, 0);
  const advance = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 5000) {
      clock.advance(5000);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  await advance(45_000);
  assert.equal(asked.length, 0);
  await advance(10_000);
  assert.deepEqual(
    asked.map(({ code, ext }) => [code, ext['invisibleTime']]),
    [[RequestCode.CHANGE_MESSAGE_INVISIBLETIME, MINUTE]],
  );
  assert.deepEqual(logger.texts('warn'), []);
  // A renewal reaches one invisible time beyond the client's last call, however long the client has worked.
  Object.assign(session, { silentMs: 8000 });
  await advance(MINUTE);
  assert.equal(asked.at(-1)!.ext['invisibleTime'], MINUTE - 8000);
  assert.match(logger.texts('warn').join(), /^the gRPC client c of group g has had message id of t for 1 min[^,]*$/);
  // The client knows the first handle alone; what is done with the message is done by the newest.
  // That holds during a renewal, too.
  while (asked.length < 3) clock.advance(5000);
  const taken = (await renewal.take(session, held)).held;
  assert.equal(visibleAt(taken.handle), clock.now() + MINUTE - 8000);
  assert.notEqual(taken.handle.text, handle.text);
  assert.equal(taken.handle.commitLogOffset, 4096);
  renewal.add(session, { ...held, handle: taken.handle }, 0);
  renewal.release(session);
  assert.deepEqual([asked.at(-1)!.ext['invisibleTime'], asked.at(-1)!.ext['suspend']], [1000, true]);
  renewal.close();
});

test('a first handle that has expired stands for the one that its client got when it asked for more time', async () => {
  const clock = new FakeClock();
  const [session, stranger] = [{}, {}] as [ClientSession, ClientSession];
  const renewal = new AutoRenewal({
    config: defaultProxyConfig(),
    clock,
    logger: silentLogger,
    brokers: {} as Brokers,
  });
  const handleText = (offset: number): string => `${offset} ${clock.now()} ${MINUTE} 0 0 broker-a 1 ${offset} 4096`;
  const heldAt = (offset: number) => ({
    group: 'g',
    topic: 't',
    messageId: 'id',
    handle: readHandle(handleText(offset)),
    liteTopic: null,
  });
  const [first, ...others] = Array.from({ length: 1025 }, (_, offset) => heldAt(offset));
  const usedFor = async (held = first!, client = session): Promise<string> =>
    (await renewal.take(client, held)).held.handle.text;
  let newest = first!.handle.text;
  for (let times = 0; times < 3; times++) {
    clock.advance(50_000);
    newest = await renewal.report(session, first!, MINUTE, async ({ held }) => {
      assert.equal(held.handle.text, newest);
      return handleText(0);
    });
  }
  assert.equal(await usedFor(), newest);
  assert.equal(await usedFor(first, stranger), first!.handle.text);
  assert.equal(await usedFor(others[0]), others[0]!.handle.text);
  for (const held of others) await renewal.report(session, held, MINUTE, async () => handleText(1));
  assert.equal(await usedFor(), first!.handle.text, 'only the newest are remembered');
  renewal.close();
});

test('a client whose connection has closed gets no renewal, and soon leaves its groups', (t) => {
  const clock = new FakeClock();
  const link = { ask: t.mock.fn(), leave: t.mock.fn(), close() {} };
  const brokers = { connect: () => link } as unknown as Brokers;
  const sessions = new ClientSessions({ brokers, config: defaultProxyConfig(), clock, logger: silentLogger }, () => {});
  const renewal = new AutoRenewal({ config: defaultProxyConfig(), clock, logger: silentLogger, brokers });
  const call = { headers: { 'x-mq-client-id': 'c' }, peer: {}, isConnected: true };
  const session = sessions.of(call as never);
  session.lastCall = call as never;
  const handle = readHandle(`5 ${clock.now()} ${MINUTE} 0 0 broker-a 1 7 4096`);
  renewal.add(session, { group: 'g', topic: 't', messageId: 'id', handle, liteTopic: null }, 0);
  clock.advance(40_000);
  session.heard();
  call.isConnected = false;
  assert.equal(link.leave.mock.callCount(), 0);
  clock.advance(20_000);
  assert.equal(link.ask.mock.callCount(), 0);
  assert.notEqual(link.leave.mock.callCount(), 0);
  renewal.close();
  void sessions.close();
});

test('a client that signs off during a renewal releases the new handle before its link closes', async () => {
  const clock = new FakeClock();
  const events: string[] = [];
  const link = {
    async ask({ ext }: BrokerRequest) {
      events.push(`${ext['suspend'] ? 'release' : 'renew'} ${String(ext['extraInfo']).split(' ')[1]}`);
      return { code: 0, ext: { popTime: String(clock.now()) } };
    },
    close: () => events.push('close'),
  };
  const brokers = { connect: () => link } as unknown as Brokers;
  const deps = { brokers, config: defaultProxyConfig(), clock, logger: silentLogger };
  const renewal = new AutoRenewal(deps);
  const sessions = new ClientSessions(deps, (gone) => renewal.release(gone));
  const session = sessions.of({ headers: { 'x-mq-client-id': 'c' }, peer: {} } as never);
  const handle = readHandle(`5 ${clock.now()} 10000 0 0 broker-a 1 7 4096`);
  renewal.add(session, { group: 'g', topic: 't', messageId: 'id', handle, liteTopic: null }, 0);
  clock.advance(5000);
  sessions.end(session);
  await new Promise((resolve) => setImmediate(resolve));
  assert.deepEqual(events, [`renew ${handle.popTime}`, `release ${clock.now()}`, 'close']);
  renewal.close();
  void sessions.close();
});
