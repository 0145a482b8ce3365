// Says for `gantry migrate --check` what becomes of each -D option of the JVM.

import { jvmOptions, SCRIPT_ONLY_OPTIONS, warningsOfScriptOnly } from '../../server/jvm-options.ts';
import { tlsOptionsIn } from '../../server/jvm-settings.ts';
import type { EnvironmentVariables } from '../../server/server-settings.ts';
import type { Remark } from '../findings.ts';

export const UNSEEN_OPTIONS =
  'Options of the JVM were read from JAVA_OPT and JAVA_OPT_EXT. This check cannot see an edited runbroker.sh: move its -D options there.';

export function checkJvmOptions(environment: EnvironmentVariables): { carriesOver: string[]; findings: Remark[] } {
  const options = jvmOptions(environment);
  const tls = tlsOptionsIn(options);
  const ignored = [...options.keys()].filter(
    (name) => !SCRIPT_ONLY_OPTIONS.has(name) && !tls.some(({ key }) => key === name),
  );
  const notes = warningsOfScriptOnly(options);
  if (ignored.length > 0) notes.push(`These options of the JVM have no effect: ${ignored.join(', ')}`);
  if (options.get('tls.server.mode')?.value === 'enforcing') {
    notes.push('Enforced TLS covers replication too. While a replica runs Java, set gantryHaTlsEnable=false.');
  }
  const advice = 'docs/reference/compatibility.md#options-of-the-jvm lists the options that count.';
  return {
    carriesOver: tls.map(({ from, key, value }) => `-D${key}=${key.endsWith('Password') ? '…' : value} (${from})`),
    findings: notes.map((text) => ({ id: 'setting', severity: 'note', text, advice })),
  };
}

/** Returns the command that starts a broker on the same store and name servers as Java's. */
export function brokerCommand(environment: EnvironmentVariables): string {
  return warningsOfScriptOnly(jvmOptions(environment)).length > 0 ? 'gantry mqbroker' : 'gantry broker';
}
