// RocketMQ takes some settings from -D options of the JVM, which its scripts find in JAVA_OPT and JAVA_OPT_EXT. Those
// for TLS count for every server. The others count only under RocketMQ's command names, because they would move the
// store of a server that has always ignored them.

export interface JvmOption {
  readonly value: string;
  /** Names the variable, for messages. */
  readonly from: string;
}

/** As on the JVM's command line, a later option replaces an earlier one. */
export const JVM_VARIABLES = ['JAVA_OPT', 'JAVA_OPT_EXT'] as const;

/** The options that count only under RocketMQ's command names, each with what does the same under Gantry's. */
export const SCRIPT_ONLY_OPTIONS: ReadonlyMap<string, string> = new Map([
  ['user.home', 'storePathRootDir, or HOME'],
  ['rocketmq.home.dir', '-c'],
  ['rocketmq.namesrv.addr', '-n'],
  ['rocketmq.namesrv.domain', 'rmqAddressServerDomain'],
  ['rocketmq.namesrv.domain.subgroup', 'rmqAddressServerSubGroup'],
  ['com.rocketmq.proxy.configPath', '-pc'],
]);

/** Returns the -D options by their names. */
export function jvmOptions(environment: Readonly<Record<string, string | undefined>>): Map<string, JvmOption> {
  const options = new Map<string, JvmOption>();
  for (const from of JVM_VARIABLES) {
    for (const [name, value] of propertiesIn(environment[from] ?? '')) options.set(name, { value, from });
  }
  return options;
}

/** The scripts split at white space. Compose passes on the quotes of `- JAVA_OPT="…"`, so those are dropped. */
export function propertiesIn(text: string): Array<[name: string, value: string]> {
  const found = text.matchAll(/(?<=^|[\s"'])-D([^\s="']+)=?["']?(\S*?)["']*(?=\s|$)/g);
  return Array.from(found, ([, name, value]) => [name!, value!]);
}

/** Says of each such option that Gantry's own commands ignore it. */
export function warningsOfScriptOnly(options: ReadonlyMap<string, JvmOption>): string[] {
  return [...options].flatMap(([name, { from, value }]) => {
    const instead = SCRIPT_ONLY_OPTIONS.get(name);
    if (instead === undefined) return [];
    return `-D${name}=${value} (${from}) counts only under RocketMQ's command names, such as "gantry mqbroker"; otherwise use ${instead}`;
  });
}
