// Runs the programs of a check, without the variables that would lead them to servers that are not the check's.

import { Subprocess } from '../../src/common/subprocess.test.support.ts';

export interface RunOptions {
  readonly cwd?: string;
  /** These are added to the variables of this process. */
  readonly env?: Readonly<Record<string, string>>;
  readonly timeoutMs?: number;
}

const ADDRESSES_AND_CREDENTIALS = /^(NAMESRV|GANTRY|ROCKETMQ|AWS|NODE_TEST)_/;

export class Run extends Subprocess {
  constructor(program: string, args: readonly string[], { cwd, env, timeoutMs = 240_000 }: RunOptions = {}) {
    const inherited = Object.entries(process.env).filter(([name]) => !ADDRESSES_AND_CREDENTIALS.test(name));
    const whole = { ...Object.fromEntries(inherited), ...env };
    super(program, args, { cwd, env: whole, stdio: ['ignore', 'pipe', 'pipe'], timeoutMs });
  }
}

/** Returns the standard output, and throws unless the exit code is 0. */
export function succeed(program: string, args: readonly string[], options?: RunOptions): Promise<string> {
  return new Run(program, args, options).succeeded();
}
