// Tells whether this member lacks old messages of the last leader, as after early deletion. Raft compares only the ends
// of logs, so such a member can win an election. The leader's heartbeats say where its log begins, and a member that
// has less keeps that in a file, since it is needed when the leader is gone.
//
// - An incomplete member that wins the election passes the lead to a complete member before it serves clients. While no
//   complete member is available, the winner reports `election-waits`. The winner serves clients itself if all other
//   members say that they lack the messages too.
// - A DLedger member knows what it lacks only after it has heard from a leader.
//
// A member that has neither the old `commitlog` nor a bucket cannot serve the old messages. If such a member is
// elected, it passes the lead to a member that has the folder, whatever `preferredLeaderId` says. If it finds no such
// member in 2 s, and knows that the last leader had those messages, it waits for a complete member. If it does not know
// that, or if `gantryUncleanElections=true`, it serves as leader until a complete member has followed it for 15 s.

import { errorText, GantryError } from '../../../common/index.ts';
import { type FileSystem, StateFile } from '../../../io/index.ts';
import { type LogStart, losesOldLog } from '../../../protocol/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { Packet } from './protocol.ts';

export interface OldLogDependencies {
  readonly fs: FileSystem;
  readonly store: MessageStore;
  ownStart(): LogStart | undefined;
  warn(text: string): void;
}

export class OldLog {
  readonly #deps: OldLogDependencies;
  readonly #file: StateFile;
  #leader: LogStart | undefined;
  #savedText: string | undefined;

  /** @throws GantryError IO */
  constructor(deps: OldLogDependencies) {
    this.#deps = deps;
    this.#file = new StateFile(deps.fs, `${deps.store.ledger!.folder}/gantry-leader-log`, 'never');
    this.#leader = this.#file.load(parse, deps.warn);
    this.#savedText = this.#leader && textOf(this.#leader);
  }

  get isMissing(): boolean {
    const own = this.#deps.ownStart();
    const leader = this.#leader;
    return own !== undefined && leader !== undefined && losesOldLog(own, this.#deps.store.watermarks.wrote, leader);
  }

  /** The fields of a leader's heartbeat. A leader that waits for the old messages passes on what it knows of them. */
  get fields(): Packet {
    const start = this.isMissing ? this.#leader : this.#deps.ownStart();
    return start === undefined ? {} : { gantryLogBegin: start.begin, gantryLogPartial: start.isPartial };
  }

  heard({ gantryLogBegin: begin, gantryLogPartial }: Packet): void {
    this.#leader = begin === undefined ? undefined : { begin, isPartial: gantryLogPartial === true };
    this.#save();
  }

  /** Call this when this member begins to serve clients. From then on the others are compared with its log. */
  forget(): void {
    this.#leader = undefined;
    this.#save();
  }

  /** If the save fails, the next heartbeat repeats it. */
  #save(): void {
    const text = this.isMissing ? textOf(this.#leader!) : undefined;
    if (text === this.#savedText) return;
    try {
      if (text === undefined) this.#file.remove();
      else this.#file.save(text);
      this.#savedText = text;
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      this.#deps.warn(`${this.#file.path} is out of date: ${errorText(error)}`);
    }
  }
}

function textOf({ begin, isPartial }: LogStart): string {
  return `begin=${begin}\npartial=${isPartial}\n`;
}

function parse(text: string): LogStart {
  const [, begin, isPartial] = /^begin=(\d{1,16})\npartial=(true|false)\n$/.exec(text) ?? [];
  if (begin === undefined) throw new Error('it lacks the lines begin=NUMBER and partial=BOOLEAN');
  return { begin: Number(begin), isPartial: isPartial === 'true' };
}
