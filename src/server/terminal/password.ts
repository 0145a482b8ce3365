// Reads a new password. It never comes from an argument, because other users of the machine can see those.

import { createReadStream } from 'node:fs';
import { createInterface } from 'node:readline';
import { CommandFailure, usage } from './exit.ts';
import { inputLines } from './input-lines.ts';

const VARIABLE = 'GANTRY_PASSWORD';
/** A file is read only this far. Brokers allow 1,024 characters. */
const MAX_FILE_BYTES = 16_384;

/** Takes the first line of `file` (`-` is stdin), or else the environment variable, or else asks at the terminal. */
export async function readPassword(username: string, file: string | undefined): Promise<string> {
  const password = file === undefined ? (process.env[VARIABLE] ?? (await askTwice(username))) : await firstLine(file);
  if (password.trim() === '') throw new CommandFailure('the password is blank');
  return password;
}

async function firstLine(file: string): Promise<string> {
  if (file === '-' && process.stdin.isTTY) {
    usage('a terminal would show the password: leave out --password-file');
  }
  for await (const line of inputLines(limited(file === '-' ? process.stdin : createReadStream(file)))) {
    return line.toString();
  }
  return '';
}

async function* limited(stream: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  for await (const chunk of stream) {
    if (bytes > MAX_FILE_BYTES) throw new CommandFailure('the first line of the password file is too long');
    bytes += chunk.length;
    yield chunk;
  }
}

async function askTwice(username: string): Promise<string> {
  if (!process.stdin.isTTY) {
    const advice = `use --password-file, or set ${VARIABLE}`;
    usage(`there is no terminal to ask for the password: ${advice}`);
  }
  // In terminal mode readline turns the terminal's echo off, and without an output it echoes nothing itself.
  const terminal = createInterface({ input: process.stdin, terminal: true, historySize: 0 });
  terminal.on('SIGINT', () => terminal.close());
  const lines = terminal[Symbol.asyncIterator]();
  const ask = async (prompt: string): Promise<string> => {
    process.stderr.write(prompt);
    const { done, value } = await lines.next();
    process.stderr.write('\n');
    if (done) throw new CommandFailure('no password was entered, so nothing is changed');
    return value;
  };
  try {
    const password = await ask(`New password for ${JSON.stringify(username)}: `);
    if (password !== (await ask('The same again: '))) throw new CommandFailure('the two passwords differ');
    return password;
  } finally {
    terminal.close();
  }
}
