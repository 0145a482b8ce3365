// These helpers serve the commands that act as clients of a broker.

import { GantryError, type Logger, lookupOf, namesDenial, silentLogger, splitEntries } from '../common/index.ts';
import type { Network } from '../remoting/index.ts';
import { askPortMapping } from '../server/health/port-mapping.ts';
import { CommandFailure, safeText } from '../server/terminal/index.ts';

/** Returns the name servers from the option or the environment. The default is the one that `gantry start` runs. */
export function clientAddress(option: string | undefined): string {
  return option ?? process.env['NAMESRV_ADDR'] ?? '127.0.0.1:9876';
}

/** The options of every command that talks to servers. */
export interface ClientSideOptions {
  namesrvAddr?: string;
  /** The value of `--timeout`. */
  answerMs?: number;
}

let ownBroker: { readonly advertised: string; readonly network: Network } | undefined;

/** Looks for a broker behind a mapped port in this container, which `connectionOptions` then leads to. */
export async function findOwnBroker(): Promise<void> {
  const mapping = await askPortMapping();
  ownBroker = mapping && { ...mapping, network: (await import('./own-container.ts')).networkWith(mapping) };
}

export function warnOfMappedPort(): void {
  if (ownBroker !== undefined) {
    warn(`inside this container, it is unknown whether clients reach the broker at ${ownBroker.advertised}`);
  }
}

/** Returns the options of a client that follow from `--timeout`, and from the container that the command runs in. */
export function connectionOptions({ answerMs }: ClientSideOptions): {
  connectTimeoutMs?: number;
  requestTimeoutMs?: number;
  network?: Network;
} {
  return {
    ...(answerMs !== undefined && { connectTimeoutMs: answerMs, requestTimeoutMs: answerMs }),
    ...(ownBroker !== undefined && { network: ownBroker.network }),
  };
}

/** A command prints its failures itself. This logger writes only warnings and errors, as plain lines on stderr. */
export const quietLogger: Logger = {
  ...silentLogger,
  warn: (text) => void process.stderr.write(`gantry: ${text}\n`),
  error: (text) => void process.stderr.write(`gantry: ${text}\n`),
};

/** Writes a line on stderr. The text may quote a user or a peer, since it is made safe for terminals. */
export function warn(text: string): void {
  quietLogger.warn(safeText(text));
}

/** Runs a command that talks to servers. If it fails, a hint is added to the error. */
export async function withHints<T>(namesrvAddr: string, act: () => Promise<T>): Promise<T> {
  try {
    return await act();
  } catch (error) {
    throw withHint(namesrvAddr, error);
  }
}

/** Adds a hint to the error, if one is known for it. */
export function withHint(namesrvAddr: string, error: unknown): unknown {
  if (!(error instanceof GantryError)) return error;
  const { code, detail, message } = error;
  if (namesDenial(message)) return refusalWithHint(message);
  if (code === 'REMOTING_TIMEOUT' || detail === 'tls-timeout') {
    return new CommandFailure(`${message}; --timeout waits longer`);
  }
  if (code !== 'REMOTING_CONNECT' && code !== 'REMOTING_CLOSED') return error;
  if (detail === 'lookup-failed') return new CommandFailure(`${message}; -n names another one`);
  // Under TLS 1.3 a refused certificate shows only later, as a closed connection with OpenSSL's words in its text.
  if (/certificate|TLS|SSL/.test(message)) {
    return new CommandFailure(
      `${message}; docs/operate/security.md explains GANTRY_TLS and the variables for certificates`,
    );
  }
  if (code === 'REMOTING_CLOSED') {
    return new CommandFailure(
      `${message}; check that this is the right port, and if the server requires TLS, see GANTRY_TLS in docs/operate/security.md`,
    );
  }
  const entries = splitEntries(namesrvAddr);
  const isNameServer = entries.some((address) => message.includes(address));
  // The address in the message may be one that was looked up, so it is unknown which kind of server has failed.
  if (!isNameServer && entries.some(lookupOf)) {
    return new CommandFailure(`${message}; the name servers come from ${namesrvAddr}`);
  }
  if (isNameServer && detail === 'connect-timeout') {
    return new CommandFailure(`${message}; is its machine up, and can it be reached from here? --timeout waits longer`);
  }
  const hint = isNameServer
    ? 'is a name server running there, as by "gantry start"? -n names another one'
    : 'the broker tells clients to connect there: is it running, and can it be reached from here (brokerIP1, --advertise)?';
  return new CommandFailure(`${message}; ${hint}`);
}

/**
 * Turns a NO_PERMISSION answer into a failure with a hint about the credentials. Brokers also give that answer for a
 * topic or group that is closed to everybody, in which case no hint is added.
 */
export function refusalWithHint(text: string): CommandFailure {
  const variables = 'ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY';
  // These remarks are RocketMQ's, which has one response code for all of them.
  if (text.includes('username cannot be null')) {
    return new CommandFailure(`the broker asks for a user: set ${variables}`);
  }
  if (text.includes('has no permission to access')) {
    return new CommandFailure(
      `${text}; an administrator can grant it (docs/operate/security.md), or set ${variables} to another user`,
    );
  }
  return new CommandFailure(/User:|signature/.test(text) ? `${text}; check ${variables}` : text);
}

/** Resolves when the reader of stdout has gone. */
export function stdoutClosed(): Promise<void> {
  return new Promise((resolve) => {
    process.stdout.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EPIPE') resolve();
    });
  });
}

/** No broker has the topic or group that a command names. */
export class NotFound extends CommandFailure {}
