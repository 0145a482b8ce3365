// `gantry config explain KEY` says what a setting means, what its value is, and where that value comes from.

import { allowedValues, nearestName, parseValue, type Setting, shownValue } from '../common/config/index.ts';
import { newList } from '../common/index.ts';
import { brokerSettings, namesrvSettings, printWarnings } from '../server/server-settings.ts';
import { CommandFailure, failureLine, safeText } from '../server/terminal/index.ts';
import { Cluster, type ClusterOptions } from './cluster.ts';

export interface ExplainOptions extends ClusterOptions {
  configFile?: string;
  namesrv?: boolean;
}

const STATES: Readonly<Record<Setting['state'], string>> = {
  honoured: 'yes',
  missing: 'not supported yet, ignored',
  unneeded: 'only RocketMQ needs it, ignored',
};

/**
 * Whether running brokers are asked for their value. With -c the value comes from the file, unless -n or -b is given
 * too.
 */
function asksBrokers({ configFile, namesrv, namesrvAddr, broker }: ExplainOptions): boolean {
  return namesrv !== true && (configFile === undefined || namesrvAddr !== undefined || broker !== undefined);
}

/** Asks the running brokers for their value. If none answers, the result has only a note that says so. */
async function runningValue(setting: Setting, options: ExplainOptions): Promise<object> {
  const addressesByValue = new Map<string, string[]>();
  const origins = new Map<string, string>();
  try {
    await Cluster.use(options, async (cluster) => {
      for (const address of await cluster.addresses()) {
        const text = (await cluster.settings(address)).get(setting.key) ?? '';
        addressesByValue.getOrInsertComputed(text, newList).push(address);
        const { ext } = await cluster.ask(address, 'GET_BROKER_CONFIG', { gantryOriginOf: setting.key });
        origins.set(address, ext['gantryOrigin'] ?? 'unknown, since this broker does not say');
      }
    });
  } catch (error) {
    if (options.namesrvAddr !== undefined || options.broker !== undefined) throw error;
    return { note: `this is not the value of a running broker, because none answered: ${failureLine(error)}` };
  }
  const [[text, addresses], ...others] = [...addressesByValue] as [[string, string[]], ...Array<[string, string[]]>];
  const differing = others.map(([other, where]) => `${where.join(', ')}: ${other}`).join('; ');
  return {
    value: text === '' ? null : (parseValue(setting, text) ?? text),
    source: `running at ${addresses.join(', ')}`,
    origin: originText(origins),
    ...(others.length > 0 && { note: `other masters differ: ${differing}` }),
  };
}

/** Names the brokers only if they differ. */
function originText(byAddress: ReadonlyMap<string, string>): string {
  const distinct = [...new Set(byAddress.values())];
  if (distinct.length === 1) return distinct[0]!;
  return Array.from(byAddress, ([address, origin]) => `${address}: ${origin}`).join('; ');
}

/** @throws CommandFailure for an unknown key, GantryError for a file with faults. */
export async function explain(key: string, options: ExplainOptions): Promise<string> {
  const source = { configFile: options.configFile, logLevel: 'info' } as const;
  const settings = options.namesrv === true ? namesrvSettings(source) : brokerSettings(source, process.env);
  if (!settings.knows(key)) {
    const near = nearestName(key, settings.keys());
    throw new CommandFailure(`${key} is not a setting${near === undefined ? '' : `; did you mean ${near}?`}`);
  }
  printWarnings(settings);
  const setting = settings.setting(key);
  const mayBeOverruled = settings.file?.isTemporary && setting.live && !options.namesrv && !asksBrokers(options);
  const facts = {
    key,
    value: setting.isHidden && settings.value(key) ? '(hidden)' : shownValue(key, settings.value(key)),
    source: settings.origin(key),
    ...(asksBrokers(options) && !setting.isHidden && (await runningValue(setting, options))),
    ...(mayBeOverruled && { note: 'the store may keep a later change; leave out -c to see the value in force' }),
    default: setting.default,
    ...(setting.rocketmq === undefined ? {} : { rocketmqDefault: setting.rocketmq }),
    allowed: allowedValues(setting),
    honoured: STATES[setting.state],
    changeable: setting.live === true ? 'while running' : 'at a start',
    meaning: setting.text,
    ...(setting.missing !== undefined && { instead: setting.missing }),
    ...(typeof setting.unneeded === 'string' && { why: setting.unneeded }),
  };
  if (options.json === true) return `${JSON.stringify(facts)}\n`;
  return Object.entries(facts)
    .map(([name, value]) => `${name.padEnd(16)}${safeText(String(value ?? '(none)'))}\n`)
    .join('');
}
