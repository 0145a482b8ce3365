// The ids of findings and events, and the limits of input. No type shows them, but scripts depend on them. So
// none of the last release may be removed or lowered.

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Check, Subject } from './check.ts';
import type { Package } from './releases.ts';

/**
 * Each upper limit on what users bring, with its file in src/ and its constant. Keep the name when the constant moves.
 * command-line.ts compares the limits that are settings.
 */
const LIMITS: Readonly<Record<string, string>> = {
  'broker container: bytes of a file': 'server/container/broker-container MAX_FILE_BYTES',
  'bucket: bytes of a file of credentials': 'bucket/target/credential-formats MAX_FILE_BYTES',
  'bucket: length of a prefix': 'bucket/target/s3-address MAX_PREFIX_LENGTH',
  'client: bytes of a decompressed body': 'message/compression MAX_INFLATED_BYTES',
  'client: ms of a retry delay': 'client/message/handler-errors MAX_RETRY_DELAY_MS',
  'commands: bytes of a password file': 'server/terminal/password MAX_FILE_BYTES',
  'commands: bytes of a produced line': 'cli/produce-input MAX_LINE_BYTES',
  'commands: length of an imported line': 'offline/message-sources MAX_LINE_CHARS',
  'commands: ms of a hold in a handover': 'broker/cluster/replication/handover/take-over MAX_STEP_MS',
  'commands: ms of the grace of a drain': 'broker/operate/drain/drain-requests MAX_GRACE_MS',
  'commands: queues of a static topic': 'cli/static-topic MAX_QUEUES',
  'commands: seconds of a profile': 'server/health/shared MAX_PROFILE_SECONDS',
  'controller: broker groups': 'cluster/controller/controller-core MAX_REPLICA_SETS',
  'controller: length of a name': 'cluster/controller/requests MAX_TEXT_LENGTH',
  'controller: replicas of a group': 'cluster/controller/replica-set MAX_REPLICAS',
  'dashboard: bytes of a change': 'monitoring/dashboard/server/site MAX_CHANGE_BYTES',
  'definitions: bytes of a file': 'client/definitions/file MAX_FILE_BYTES',
  'definitions: length of a credential': 'client/definitions/file MAX_CREDENTIAL_LENGTH',
  'definitions: length of all aliases': 'client/definitions/yaml-document MAX_ALIASED_LENGTH',
  'definitions: minutes of a handler': 'client/definitions/file MAX_HANDLER_MINUTES',
  'definitions: queues of a topic': 'client/definitions/file MAX_QUEUES',
  'filter: length of an expression': 'broker/state/filter/expression-filter MAX_EXPRESSION_LENGTH',
  'group: length of a name': 'protocol/names MAX_GROUP_LENGTH',
  'group: ms of a handler': 'broker/state/unconsumed/subscription-requests MAX_HANDLER_MS',
  'group: open keys of a queue': 'broker/consume/by-key/key-queue MAX_OPEN_KEYS',
  'jobs: ids or keys of a selection': 'protocol/jobs MAX_SELECTED_NAMES',
  'JSON: depth': 'common/json/parse MAX_DEPTH',
  'message: bytes of properties': 'message/layout MAX_PROPERTIES_BYTES',
  'name server: bytes of a decompressed registration': 'cluster/namesrv/register-body MAX_INFLATED',
  'pop: messages': 'message/pop/pop-names MAX_POP_MESSAGES',
  'proxy: bytes of a request': 'proxy/messaging-service MAX_REQUEST_BYTES',
  'proxy: bytes of headers': 'proxy/transport/header-decoder MAX_HEADER_BYTES',
  'proxy: clients': 'proxy/clients/client-sessions MAX_SESSIONS',
  'quotas: length of a user name': 'protocol/quotas/rules MAX_USER_NAME',
  'quotas: ms of a burst': 'protocol/quotas/rules MAX_BURST_MS',
  'quotas: number': 'broker/state/quota/quotas MAX_QUOTAS',
  'settings: peers': 'common/config/peers MAX_PEERS',
  'start: brokers': 'server/container/brokers MAX_BROKERS',
  'start: replicas': 'server/container/replicas MAX_REPLICAS',
  'store: queue id': 'store/embedded/new-message MAX_QUEUE_ID',
  'test cluster: brokers': 'testing/start-options MAX_BROKERS',
  'test cluster: replicas': 'testing/start-options MAX_REPLICAS',
  'topic: length of a name': 'protocol/names MAX_TOPIC_LENGTH',
  'topic: length of a retry name': 'protocol/names MAX_RETRY_TOPIC_LENGTH',
  'topic: names in one deletion': 'broker/operate/admin/list-removal MAX_NAMES',
  'topic: queues': 'broker/state/topic/topic-config MAX_QUEUES',
};

/** Most of the constants are not exported, so their text is evaluated. It must be arithmetic on literals. */
function limitOf(gantry: Package, place: string): number | undefined {
  const [file = '', name] = place.split(' ');
  const path = `dist/src/${file}.js`;
  const code = existsSync(join(gantry.root, path)) ? gantry.read(path) : '';
  const found = new RegExp(`const ${name} = ([-+* ()\\da-fx_]+);`).exec(code);
  return found === null ? undefined : new Function(`return ${found[1]}`)();
}

/**
 * Returns a line for each id and limit. The next release calls this function in the build of this one, because only
 * this table knows where the constants are now.
 * @throws if a constant of LIMITS has moved or can't be read.
 */
export async function idsAndLimitsOf(gantry: Package): Promise<string[]> {
  const missing = Object.values(LIMITS).filter((place) => limitOf(gantry, place) === undefined);
  assert.deepEqual(missing, [], `LIMITS names constants that the code lacks: ${missing.join(', ')}`);
  const { RUNBOOKS } = await gantry.load<typeof import('../../src/common/runbooks.ts')>('dist/src/common/runbooks.js');
  const { EVENT_KINDS } = await gantry.load<typeof import('../../src/common/events.ts')>('dist/src/common/events.js');
  const table = await gantry.load<typeof import('../../src/remoting/request-table.ts')>(
    'dist/src/remoting/request-table.js',
  );
  return [
    ...Object.values(RUNBOOKS).flatMap((ids) => ids.split(/\s+/).map((id) => `(finding) ${id}`)),
    ...EVENT_KINDS.map((kind) => `(event) ${kind}`),
    ...Object.entries(LIMITS).map(([name, place]) => `(limit) ${name} = ${limitOf(gantry, place)}`),
    ...table
      .requestCodes(({ kind }) => kind !== 'unknown')
      .map(
        (code) => `(limit) bytes of the body of ${table.requestName(code)} = ${table.requestRow(code).maxBodyBytes}`,
      ),
  ];
}

/** An id has the value 0. */
function valuesOf(lines: readonly string[]): Map<string, number> {
  return new Map(lines.map((line) => line.split(' = ')).map(([name, value = 0]) => [name!, Number(value)]));
}

export function idsAndLimits({ current, released }: Subject): Check[] {
  const run: Check['run'] = async () => {
    const own = await released.load<{ idsAndLimitsOf: typeof idsAndLimitsOf }>('dist/test/promises/ids-and-limits.js');
    const before = valuesOf(await own.idsAndLimitsOf(released));
    const after = valuesOf(await idsAndLimitsOf(current));
    const breaks = [...before]
      .filter(([name, value]) => (after.get(name) ?? -1) < value)
      .map(([id, value]) => ({ id, detail: after.has(id) ? `lowered from ${value} to ${after.get(id)}` : 'removed' }));
    return { compared: before.size, breaks };
  };
  return [{ name: 'findings, events and limits', run }];
}
