// Injects faults into the in-memory disk. Rules make operations fail or wait, by operation and path.

/** Names a disk operation. An `open` that creates the file also counts as `create`. */
export type Operation =
  | 'open'
  | 'create'
  | 'createSized'
  | 'map'
  | 'read'
  | 'write'
  | 'sync'
  | 'truncate'
  | 'rename'
  | 'remove'
  | 'makeDirectory'
  | 'syncDirectory';

export interface FaultRule {
  operation: Operation;
  /** The path must contain this text or match this pattern. Without it, every path matches. */
  path?: string | RegExp;
  /** Lets this many matching operations pass first. The default is 0. */
  skip?: number;
  /** This many operations fail. The default is 1, and `Infinity` lasts until the rule is cleared. */
  times?: number;
  /** The default is IO. */
  code?: 'IO' | 'DISK_FULL';
  /** A failing write still writes this many bytes. The default is 0. */
  keepBytes?: number;
  /** The write or sync still reports success. This simulates an unnoticed torn write or lost sync. */
  silent?: boolean;
}

/** Stands for a rule that is in force. */
export interface InjectedFault {
  /** Counts the operations that the rule has made fail. */
  readonly hits: number;
  clear(): void;
}

/** Holds back the completions of operations. */
export interface Hold {
  /** The number of completions that are waiting now. */
  readonly waiting: number;
  /** Lets the oldest `count` complete (default all); later ones are still held. */
  release(count?: number): void;
  /** Releases all completions, and stops holding new ones. */
  end(): void;
}

class ActiveFault implements InjectedFault {
  readonly rule: FaultRule;
  hits = 0;
  #skip: number;
  #left: number;

  constructor(rule: FaultRule) {
    this.rule = rule;
    this.#skip = rule.skip ?? 0;
    this.#left = rule.times ?? 1;
  }

  strike(operation: Operation, path: string): boolean {
    if (this.#left <= 0 || operation !== this.rule.operation || !matches(this.rule.path, path)) return false;
    if (this.#skip-- > 0) return false;
    this.#left--;
    this.hits++;
    return true;
  }

  clear(): void {
    this.#left = 0;
  }
}

class ActiveHold implements Hold {
  readonly operation: Operation;
  readonly path: string | RegExp | undefined;
  active = true;
  #waiting: Array<() => void> = [];
  readonly #schedule: (task: () => void) => void;

  constructor(operation: Operation, path: string | RegExp | undefined, schedule: (task: () => void) => void) {
    this.operation = operation;
    this.path = path;
    this.#schedule = schedule;
  }

  get waiting(): number {
    return this.#waiting.length;
  }

  add(task: () => void): void {
    this.#waiting.push(task);
  }

  release(count: number = this.#waiting.length): void {
    for (const task of this.#waiting.splice(0, count)) this.#schedule(task);
  }

  end(): void {
    this.active = false;
    this.release();
  }
}

/** Keeps all rules of one disk. */
export class Faults {
  #faults: ActiveFault[] = [];
  #holds: ActiveHold[] = [];

  add(rule: FaultRule): InjectedFault {
    const fault = new ActiveFault(rule);
    this.#faults.push(fault);
    return fault;
  }

  hold(operation: Operation, path: string | RegExp | undefined, schedule: (task: () => void) => void): Hold {
    const hold = new ActiveHold(operation, path, schedule);
    this.#holds.push(hold);
    return hold;
  }

  /** Returns the first rule that makes this operation fail. */
  strike(operation: Operation, path: string): FaultRule | undefined {
    return this.#faults.find((fault) => fault.strike(operation, path))?.rule;
  }

  /** Returns true if a hold has taken the completion. */
  held(operation: Operation, path: string, task: () => void): boolean {
    const hold = this.#holds.find((one) => one.active && one.operation === operation && matches(one.path, path));
    hold?.add(task);
    return hold !== undefined;
  }

  clear(): void {
    this.#faults = [];
    this.#holds = [];
  }
}

function matches(pattern: string | RegExp | undefined, path: string): boolean {
  if (pattern === undefined) return true;
  return typeof pattern === 'string' ? path.includes(pattern) : pattern.test(path);
}
