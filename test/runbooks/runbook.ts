// Lets a test follow a runbook as its reader does: `doctor` leads to it, and its commands run as the page prints them.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { type TestContext, test } from 'node:test';
import { base, complete, Run } from '../../src/cli/run.test.support.ts';
import { until } from '../../src/common/until.test.support.ts';
import { commandsOf, SECTIONS } from './page.ts';

type Finding = Record<'advice' | 'id' | 'runbook' | 'severity' | 'text', string>;

/** Stands for the exit codes 0 and 1, where that depends on what else the machine or the cluster has to report. */
export const ANY = -1;

/** If the machine's own disk is slow for a moment, `doctor` reports that for a minute. The limit outlasts it. */
const LOOKING = { everyMs: 500, limitMs: 120_000 };
const SMALL_STORE = 'mappedFileSizeCommitLog=1048576\nmaxMessageSize=65536\nmaxHashSlotNum=100\nmaxIndexNum=1000\n';
const OWN_PORTS = '--host 127.0.0.1 --port 0 --namesrv-port 0 --proxy-port 0 --no-dashboard';

export class Runbook {
  /** The values of the page's placeholders, such as BROKER, and of the paths in its examples. */
  readonly names: Record<string, string | number> = {};
  readonly environment: Record<string, string> = {};
  #title: string;

  constructor(title: string) {
    this.#title = title;
  }

  /** Follows a link to another runbook. */
  goTo(title: string): void {
    this.#title = title;
  }

  use({ namesrvAddress }: { namesrvAddress: string }, names: Runbook['names'] = {}): void {
    this.environment['NAMESRV_ADDR'] = namesrvAddress;
    Object.assign(this.names, names);
  }

  /** Runs a command of the runbook, with the words that its text tells the reader to add. */
  async run(printed: string, { exitCode = 0, more = '' }: { exitCode?: number; more?: string } = {}): Promise<string> {
    assert.ok(commandsOf(this.#title).includes(printed), `"${this.#title}" does not print ${printed}`);
    const words = `${printed} ${more}`.trim().split(' ').slice(1);
    return await this.gantry(words.map((word) => this.names[word] ?? word).join(' '), exitCode);
  }

  /** Returns a setting or a phrase, which the runbook must name. */
  says(text: string): string {
    assert.ok(SECTIONS.get(this.#title)?.includes(text), `"${this.#title}" does not say ${text}`);
    return text;
  }

  /** Runs any command, as one that plants a trouble. Returns all that it has printed. */
  async gantry(words: string, exitCode = 0): Promise<string> {
    const run = await complete(words.split(' '), this.environment);
    const { code } = run;
    const isExpected = exitCode === ANY ? code === 0 || code === 1 : code === exitCode;
    assert.ok(isExpected, `gantry ${words} has ended with ${code}\n${run.stdout}${run.stderr}`);
    return run.stdout + run.stderr;
  }

  async findings(words = ''): Promise<Finding[]> {
    const run = await complete(`doctor --json ${words}`.trim().split(' '), this.environment);
    assert.match(run.stdout, /^\[/, run.stderr);
    return JSON.parse(run.stdout).flatMap(({ findings }: { findings: Finding[] }) => findings);
  }

  /** Waits until `doctor` reports a finding, which must link to this runbook. */
  async sees(id: string, words = ''): Promise<Finding> {
    const all = await this.#until(id, words, (findings) => findings.some((one) => one.id === id));
    const finding = all.find((one) => one.id === id)!;
    assert.equal(finding.runbook.split('#')[1], this.#title.toLowerCase().replaceAll(' ', '-'));
    return finding;
  }

  /** Waits until a finding has ended, and no other problem has taken its place. */
  async resolved(id = '', words = ''): Promise<void> {
    // The disk of the machine that runs the tests may be nearly full.
    const isLeft = (one: Finding) => one.id === id || (one.severity !== 'note' && one.id !== 'disk-nearly-full');
    await this.#until(`the end of ${id || 'all problems'}`, words, (findings) => !findings.some(isLeft));
  }

  /** Writes the configuration of a server whose store is the folder `name`. The page's examples then mean these. */
  configure(name: string, settings = ''): void {
    const own = `storePathRootDir=${base}/${name}\nbrokerIP1=127.0.0.1\ndiskMaxUsedSpaceRatio=95\n`;
    writeFileSync(`${base}/${name}.conf`, `${SMALL_STORE}${own}${settings}\n`);
    const folder = `${base}/${name}`;
    const file = `${name}.conf`;
    Object.assign(this.names, { DIRECTORY: folder, '/var/lib/gantry': folder, 'broker.conf': file });
  }

  /** Starts the process of the server that was configured last. */
  launch(more = '', launcher: string[] = []): Run {
    const words = `start -c ${this.names['broker.conf']} ${OWN_PORTS} ${more}`.trim().split(' ');
    return new Run(words, this.environment, undefined, launcher);
  }

  /** Does the same as `launch`, and waits until the server is ready. Later commands go to it. */
  async start(more = '', launcher: string[] = []): Promise<Run> {
    delete this.environment['NAMESRV_ADDR'];
    const server = this.launch(more, launcher);
    const [, namesrvAddress] = await server.until(/name server +(\S+:\d+)[\s\S]*Ctrl-C stops it/);
    this.use({ namesrvAddress: namesrvAddress! }, { 'MASTER:PORT': /connect to (\S+:\d+)/.exec(server.stdout)![1]! });
    return server;
  }

  async #until(what: string, words: string, isReached: (findings: Finding[]) => boolean): Promise<Finding[]> {
    let last: Finding[] = [];
    const look = async (): Promise<boolean> => {
      last = await this.findings(words);
      return isReached(last);
    };
    await until(look, { ...LOOKING, what: () => `${what} in ${JSON.stringify(last, null, 1)}` });
    return last;
  }
}

export function follow(title: string, trouble: string, steps: (book: Runbook, t: TestContext) => Promise<void>): void {
  const options = { skip: process.platform !== 'linux' };
  test(`the runbook "${title}" helps with ${trouble}`, options, (t) => steps(new Runbook(title), t));
}
