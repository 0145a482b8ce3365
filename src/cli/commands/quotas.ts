import { type Command, InvalidArgumentError } from 'commander';
import { attempt, bytesText, countOf, countText, durationText, errorText } from '../../common/index.ts';
import {
  type BrokerQuotas,
  type ClusterQuota,
  QUOTA_LIMITS,
  type QuotaChange,
  type QuotaLimit,
  type QuotaLimits,
} from '../../protocol/index.ts';
import { changedQuota, isBurst, isLimit, mergeQuotas, quotaResource } from '../../protocol/quotas/index.ts';
import { type Column, CommandFailure, print, printJson, safeText, table, usage } from '../../server/terminal/index.ts';
import { warn } from '../client-side.ts';
import { type Cluster, clusterCommand, loadOperations, onCluster, printRows } from './cluster-command.ts';
import { type Answers, askAll, expectAll } from './every-server.ts';
import { command, sizeIn, timeSpan } from './frame.ts';

const RESOURCES = `A resource is Topic:NAME, Group:NAME or User:NAME. The name * is the default: it gives each topic, group
or user that limit, unless it has one of its own.`;
const TITLES: Readonly<Record<QuotaLimit, string>> = {
  sendMessages: 'SEND MESSAGES/S',
  sendBytes: 'SEND BYTES/S',
  deliverMessages: 'DELIVER MESSAGES/S',
  deliverBytes: 'DELIVER BYTES/S',
  connections: 'CONNECTIONS',
  burstMs: 'BURST',
};

/** `isIncomplete` is set if a broker is missing, so that `brokers` and `total` describe only the others. */
type QuotaRow = ClusterQuota & { readonly isIncomplete?: true };

export function addQuotas(program: Command): void {
  const quotas = command(program, 'quotas', 'Limit the rates of topics, groups and users.');
  clusterCommand(quotas, 'list', 'List quotas with their sum over the cluster, and who is being limited.', {
    examples: ['gantry quotas'],
  }).action(onCluster(list));
  clusterCommand(quotas, 'set <resource>', 'Set limits of a quota. Each holds for each broker, at once.', {
    notes: `${RESOURCES}
Limits that are not named stay. "unlimited" lifts the limit of the default, and "default" returns to it.
Bytes are those of bodies; K, M and G are powers of 1024.`,
    examples: [
      'gantry quotas set Group:billing --deliver-messages 200',
      'gantry quotas set Topic:orders --send-messages 5000 --send-bytes 10M',
      'gantry quotas set Topic:invoices --send-messages 100 --burst 30s',
      "gantry quotas set 'User:*' --connections 100",
    ],
  })
    .option('--send-messages <n>', 'messages a second that may be sent to a topic, or by a user', limit(false))
    .option('--send-bytes <size>', 'bytes a second that may be sent to a topic, or by a user', limit(true))
    .option('--deliver-messages <n>', 'messages a second that are delivered', limit(false))
    .option('--deliver-bytes <size>', 'bytes a second that are delivered', limit(true))
    .option('--connections <n>', 'connections that a user may have', limit(false))
    .option('--burst <duration>', 'how long unused rates are saved up for a burst (default: 1s)', burst)
    .action(onCluster(set));
  clusterCommand(quotas, 'delete <resource>', 'Delete a quota with all its limits.', {
    notes: RESOURCES,
    examples: ['gantry quotas delete Group:billing'],
  }).action(onCluster(remove));
}

function limit(isBytes: boolean): (text: string) => number | string {
  return (text) => {
    if (text === 'unlimited' || text === 'default') return text;
    const value = (isBytes || /^\d+$/.test(text) ? sizeIn(text) : undefined) ?? Number.NaN;
    if (isLimit(value)) return value;
    const number = isBytes ? 'a size like 500K or 10M' : 'a whole number of at least 1';
    throw new InvalidArgumentError(`It must be ${number}, "unlimited" or "default".`);
  };
}

function burst(text: string): number | string {
  return text === 'default' ? text : timeSpan(/^\d+$/.test(text) ? `${text}s` : text);
}

function checked<T>(check: () => T): T {
  try {
    return check();
  } catch (error) {
    return usage(errorText(error));
  }
}

function limitText(name: QuotaLimit, value: QuotaLimits[QuotaLimit]): string {
  if (typeof value !== 'number') return value ?? '-';
  if (name === 'burstMs') return durationText(value);
  return name.endsWith('Bytes') ? bytesText(value) : countText(value);
}

/** A limit is followed by its sum over the brokers, if that differs. Limits that no quota has get no column. */
function columnsOf(rows: readonly QuotaRow[], answered: number): Column<QuotaRow>[] {
  const limits = QUOTA_LIMITS.filter((name) => rows.some((row) => row[name] !== undefined));
  const cell = (row: QuotaRow, name: QuotaLimit): string => {
    const isUnknown = row.isIncomplete && name !== 'burstMs' && row.total[name] !== 'unlimited';
    const total = isUnknown ? 'unknown' : limitText(name, row.total[name]);
    const sum = !isUnknown && row.total[name] === row[name] ? '' : ` (cluster: ${total})`;
    return limitText(name, row[name]) + (row[name] === undefined ? '' : sum);
  };
  return [
    { title: 'RESOURCE', text: (row) => row.resource },
    ...limits.map((name) => ({ title: TITLES[name], right: true, text: (row: QuotaRow) => cell(row, name) })),
    {
      title: 'ON',
      text: ({ brokers, isIncomplete }) => (!isIncomplete && brokers.length === answered ? 'all' : brokers.join(' ')),
    },
    { title: 'LIMITING NOW', text: ({ limited }) => limited.join(' ') || '-', style: () => 'yellow' },
  ];
}

function quotasOn(cluster: Cluster, addresses: readonly string[]): Promise<Answers<BrokerQuotas>> {
  return askAll(
    cluster,
    addresses,
    async (address) => (await cluster.json<BrokerQuotas>(address, 'GANTRY_GET_QUOTAS'))!,
  );
}

/** Returns the addresses of the chosen masters, and the number of chosen groups, including those without a master. */
async function chosenGroups(cluster: Cluster): Promise<{ addresses: string[]; count: number }> {
  if (cluster.onlyAddress !== undefined) return { addresses: [cluster.onlyAddress], count: 1 };
  const { leftOut, masters } = await cluster.scope();
  return { addresses: masters.map(({ address }) => address), count: masters.length + leftOut.length };
}

function rowsOf(answers: readonly BrokerQuotas[], expected: number): QuotaRow[] {
  return mergeQuotas(answers).map((row) => (answers.length < expected ? { ...row, isIncomplete: true } : row));
}

async function list(cluster: Cluster): Promise<void> {
  const { addresses, count } = await chosenGroups(cluster);
  const found = await quotasOn(cluster, addresses);
  const rows = rowsOf(
    found.answers.map(({ value }) => value),
    count,
  );
  const ifNone = 'No quotas yet. "gantry quotas set" makes one.';
  if (found.answers.length > 0) printRows(cluster, rows, ifNone, columnsOf(rows, found.answers.length));
  expectAll(found);
}

async function set(cluster: Cluster, text: string, flags: Record<string, unknown>): Promise<void> {
  const burstMs = flags['burst'];
  if (typeof burstMs === 'number' && !isBurst(burstMs)) usage('--burst must be from 100ms to 1h');
  const options: typeof flags = { ...flags, burstMs };
  const { kind, resource } = checked(() => quotaResource(text));
  const named = QUOTA_LIMITS.filter((name) => options[name] !== undefined);
  if (named.length === 0) usage('name a limit, such as --send-messages or --deliver-messages; see --help');
  const change: QuotaChange = Object.fromEntries(
    named.map((name) => [name, options[name] === 'default' ? null : options[name]]),
  );
  const unfit = named.find((name) => attempt(() => changedQuota(kind, {}, { [name]: null })) === undefined);
  if (unfit !== undefined) {
    usage(
      `--${unfit.replace(/[A-Z]/, (letter) => `-${letter.toLowerCase()}`)} does not apply to a ${kind.toLowerCase()}`,
    );
  }
  const { reviewQuota, saveQuota } = await loadOperations();
  const { addresses, count } = await chosenGroups(cluster);
  const result = await askAll(cluster, addresses, (address) => saveQuota(cluster, address, resource, change));
  const changed = result.answers.map(({ address }) => address);
  const { found, risks } = await reviewQuota(cluster, changed, resource);
  const rows = rowsOf(found, count).filter((row) => row.resource === resource);
  if (cluster.options.json) printJson({ changed, failed: result.failed, quotas: rows });
  else if (changed.length > 0) {
    print(
      safeText(
        `the quota of ${resource} is ${rows.length > 0 ? 'set' : 'gone'} on ${countOf(changed.length, 'broker')}`,
      ),
    );
    if (rows.length > 0) print(table(rows, columnsOf(rows, found.length).slice(0, -1)));
  }
  for (const risk of risks) warn(risk);
  expectAll(result);
}

async function remove(cluster: Cluster, text: string): Promise<void> {
  const { deleteQuota } = await loadOperations();
  const { resource } = checked(() => quotaResource(text));
  const result = await askAll(cluster, await cluster.addresses(), (address) => deleteQuota(cluster, address, resource));
  const changed = result.answers.filter(({ value }) => value).map(({ address }) => address);
  if (changed.length === 0 && result.failed.length === 0) {
    throw new CommandFailure(`there is no quota of ${resource}; see "gantry quotas"`);
  }
  if (cluster.options.json) printJson({ changed, failed: result.failed });
  else for (const address of changed) print(safeText(`${address}: the quota of ${resource} is deleted`));
  expectAll(result);
}
