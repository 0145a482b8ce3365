// Keeps DLedger's file `currterm`, which holds the member's term and its vote in that term.

import { GantryError } from '../../../common/index.ts';
import { type FileSystem, StateFile } from '../../../io/index.ts';
import type { Ballot } from '../../raft/index.ts';

export class BallotFile {
  saved: Ballot;
  readonly #file: StateFile;

  /** A term is never below that of the log's last entry. @throws GantryError STORE_DAMAGED, IO */
  constructor(fs: FileSystem, folder: string, endTerm: number) {
    this.#file = new StateFile(fs, `${folder}/currterm`, 'if missing');
    const found = this.#file.load(parse, (problem) => {
      throw new GantryError('STORE_DAMAGED', `${problem}; remove it while the other members have a leader`);
    }) ?? { term: 0 };
    this.saved = found.term >= endTerm ? found : { term: endTerm };
  }

  /** Unlike RocketMQ, this syncs the file and reports a failure. @throws GantryError IO, DISK_FULL */
  save(ballot: Ballot): void {
    if (ballot.term === this.saved.term && ballot.votedFor === this.saved.votedFor) return;
    this.#file.save(`voteLeader=${ballot.votedFor ?? ''}\ncurrTerm=${ballot.term}\n`);
    this.saved = ballot;
  }
}

function parse(text: string): Ballot {
  const term = /^currTerm=(\d{1,15})\s*$/m.exec(text)?.[1];
  if (term === undefined) throw new Error('it has no line currTerm=NUMBER');
  return { term: Number(term), votedFor: /^voteLeader=(\S+)/m.exec(text)?.[1] };
}
