// A child process with a log file: a server, or a client program that answers in JSON lines.

import { closeSync, mkdirSync, openSync, readFileSync } from 'node:fs';
import { dirname, sep } from 'node:path';
import { createInterface } from 'node:readline';
import { type Exit, Subprocess } from '../../src/common/subprocess.test.support.ts';
import { InteropError, until, within } from './wait.ts';

/** A JSON line of a client program. */
export type Row = Record<string, unknown>;

/** What a child is started with besides its command line. */
export interface ChildOptions {
  cwd?: string;
  env?: NodeJS.ProcessEnv;
  /** Gets standard error, and standard output too unless that is JSON lines. */
  logFile: string;
}

export class Child extends Subprocess {
  readonly name: string;
  /** JSON lines that came so far (client programs). */
  readonly rows: Row[] = [];
  readonly #logFile: string;

  private constructor(
    name: string,
    command: string,
    args: readonly string[],
    options: ChildOptions,
    isClient: boolean,
  ) {
    const log = openLog(options.logFile);
    super(command, args, { ...options, stdio: isClient ? ['pipe', 'pipe', log] : ['ignore', log, log] });
    closeSync(log);
    this.name = name;
    this.#logFile = options.logFile;
  }

  /** Starts a server: both outputs go to the log file. */
  static server(name: string, command: string, args: readonly string[], options: ChildOptions): Child {
    return new Child(name, command, args, options, false);
  }

  /** Starts a program whose standard output is kept. Its JSON lines also become `rows`. */
  static client(name: string, command: string, args: readonly string[], options: ChildOptions): Child {
    const client = new Child(name, command, args, options, true);
    createInterface({ input: client.child.stdout! }).on('line', (line) => {
      if (line.startsWith('{')) client.rows.push(rowOf(line));
    });
    return client;
  }

  /** Kills the children whose log file lies below `dir`, and waits for their end. */
  static async killAllIn(dir: string): Promise<void> {
    const children = Subprocess.running().filter((child) => child instanceof Child);
    const inside = children.filter((child) => child.#logFile.startsWith(dir + sep));
    await Promise.allSettled(inside.map((child) => child.kill()));
  }

  /** Waits for the end. After `limitMs` it kills the child, and throws. */
  endsWithin(limitMs: number): Promise<Exit> {
    return this.#within(this.name, this.exited, limitMs);
  }

  /** Returns whether a client prints this before it ends. After `limitMs` it kills the child, and throws. */
  async printsWithin(pattern: RegExp, limitMs: number): Promise<boolean> {
    return (await this.#within(`${this.name} prints ${pattern}`, this.printed(pattern), limitMs)) !== undefined;
  }

  #within<T>(what: string, promise: Promise<T>, limitMs: number): Promise<T> {
    return within(what, promise, limitMs).catch(async (error: unknown) => {
      await this.kill();
      throw new InteropError(`${String(error)}\n${this.tail()}`);
    });
  }

  /** Waits for an exit with code 0 and returns the rows. */
  async finish(limitMs = 180_000): Promise<Row[]> {
    const exit = await this.endsWithin(limitMs);
    if (exit.code !== 0) {
      const error = this.rows.find((row) => row['error'] !== undefined)?.['error'];
      throw new InteropError(`${this.name} ended with ${exit.code ?? exit.signal}: ${error ?? ''}\n${this.tail()}`);
    }
    return this.rows;
  }

  /** Writes a line to standard input. */
  write(line: string): void {
    this.child.stdin?.write(`${line}\n`);
  }

  /** Closes standard input, which tells a client program to stop, and waits for its end. */
  async close(): Promise<Row[]> {
    this.child.stdin?.end();
    return await this.finish();
  }

  /** Waits until the rows satisfy a condition, or fails as soon as the child has ended without. */
  async until<T>(what: string, condition: (rows: Row[]) => T | undefined | false, limitMs?: number): Promise<T> {
    return await until(
      `${this.name}: ${what}`,
      () => {
        const value = condition(this.rows);
        if (value !== undefined && value !== false) return value;
        if (this.exit !== undefined) throw new InteropError(`${this.name} ended before: ${what}\n${this.tail()}`);
        return undefined;
      },
      limitMs,
    );
  }

  /** Sends a signal and waits for the end; SIGKILL and an error if that takes longer than `limitMs`. */
  async signal(signal: NodeJS.Signals, limitMs = 90_000): Promise<Exit> {
    if (this.exit !== undefined) return this.exit;
    this.child.kill(signal);
    try {
      return await within(`${this.name} after ${signal}`, this.exited, limitMs);
    } catch (error) {
      this.child.kill('SIGKILL');
      throw error;
    }
  }

  /** Ends the child at once. */
  async kill(): Promise<void> {
    await this.signal('SIGKILL');
  }

  /** Searches the whole log file. Between two looks at its tail, a line may come and scroll out. */
  hasLogged(text: string): boolean {
    return readFileSync(this.#logFile, 'utf8').includes(text);
  }

  /** The last lines of the log file, without what a logging library says of its own start. */
  tail(lines = 25): string {
    const all = readFileSync(this.#logFile, 'utf8').trimEnd().split('\n');
    return all
      .filter((line) => !line.includes('|-INFO'))
      .slice(-lines)
      .join('\n');
  }
}

/** A child that is killed may leave half a line, which must not end the process with all its other scenarios. */
function rowOf(line: string): Row {
  try {
    return JSON.parse(line) as Row;
  } catch {
    return { error: `a line is not JSON: ${line}` };
  }
}

function openLog(file: string): number {
  mkdirSync(dirname(file), { recursive: true });
  return openSync(file, 'a');
}
