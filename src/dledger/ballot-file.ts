// Keeps DLedger's file `currterm`, which holds the member's term and its vote in that term.

import { GantryError } from '../common/index.ts';
import { type FileSystem, readWhole, saveDurably } from '../io/index.ts';
import type { Ballot } from '../raft/index.ts';

export class BallotFile {
  saved: Ballot;
  readonly #fs: FileSystem;
  readonly #path: string;

  /** A term is never below that of the log's last entry. @throws GantryError STORE_DAMAGED, IO */
  constructor(fs: FileSystem, folder: string, endTerm: number) {
    this.#fs = fs;
    this.#path = `${folder}/currterm`;
    const found = this.#read();
    this.saved = found.term >= endTerm ? found : { term: endTerm };
  }

  /** Unlike RocketMQ, this syncs the file and reports a failure. @throws GantryError IO, DISK_FULL */
  save(ballot: Ballot): void {
    if (ballot.term === this.saved.term && ballot.votedFor === this.saved.votedFor) return;
    saveDurably(this.#fs, this.#path, `voteLeader=${ballot.votedFor ?? ''}\ncurrTerm=${ballot.term}\n`);
    this.saved = ballot;
  }

  #read(): Ballot {
    // If a save was interrupted, only the backup may exist. It is safe to use, because nobody was told of the new
    // ballot.
    const bytes = readWhole(this.#fs, this.#path) ?? readWhole(this.#fs, `${this.#path}.bak`);
    if (bytes === undefined) return { term: 0 };
    const text = Buffer.from(bytes).toString();
    const term = /^currTerm=(\d{1,15})\s*$/m.exec(text)?.[1];
    if (term !== undefined) return { term: Number(term), votedFor: /^voteLeader=(\S+)/m.exec(text)?.[1] };
    const advice = 'remove it while the other members have a leader';
    throw new GantryError('STORE_DAMAGED', `${this.#path} has no line currTerm=NUMBER; ${advice}`);
  }
}
