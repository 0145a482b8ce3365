// Runs the command line as a user does.

import assert from 'node:assert/strict';
import { runCommand } from '../../src/cli/commands.test.support.ts';

export { PROGRAM } from '../../src/cli/commands.test.support.ts';

export class Gantry {
  /** What the last command wrote to stderr. */
  stderr = '';
  readonly #environment: Record<string, string>;

  constructor(namesrv: string, environment: Record<string, string> = {}) {
    this.#environment = { NAMESRV_ADDR: namesrv, ...environment };
  }

  /** Checks the exit code. Returns stdout, or stderr if that is empty. */
  async run(words: string, exitCode = 0): Promise<string> {
    const { code, stdout, stderr } = await runCommand(words.split(' '), this.#environment);
    this.stderr = stderr;
    assert.equal(code, exitCode, `gantry ${words}\n${stdout}${stderr}`);
    assert.doesNotMatch(stderr, /\n +at /);
    assert.match(stdout || stderr, /\n$/);
    return stdout || stderr;
  }

  async json(words: string, exitCode = 0): Promise<ReturnType<typeof JSON.parse>> {
    return JSON.parse(await this.run(`${words} --json`, exitCode));
  }
}
