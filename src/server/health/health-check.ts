// The program of the image's HEALTHCHECK. It prints the server's answer, and exits with 0 only if that is ready.

import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { READY, readySocket } from './ready-socket.ts';

const ANSWER_MS = 8000;

async function ask(path: string | undefined): Promise<string> {
  if (path === undefined) return 'GANTRY_HEALTH_SOCKET is not set';
  const socket = connect(path).setTimeout(ANSWER_MS, () => socket.destroy(new Error('it hangs')));
  return text(socket).catch((error) => `the server does not answer: ${error.code ?? error.message}`);
}

const answer = await ask(readySocket());
console.log(answer);
process.exitCode = answer === READY ? 0 : 1;
