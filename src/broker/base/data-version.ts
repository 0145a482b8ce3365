// The version of a table shows which of two copies is newer. Its fields are compared in this order: the version of the
// state machine (the number of the last election), the counter, and the time. RocketMQ's class has the same name.

export type VersionFields = { counter: number; stateVersion: number; timestamp: number };

export class DataVersion {
  stateVersion = 0;
  /** A time in ms since 1970. */
  timestamp: number;
  counter = 0;

  constructor(nowMs: number) {
    this.timestamp = nowMs;
  }

  /** This must be called after each change of the table. */
  next(nowMs: number): void {
    this.timestamp = nowMs;
    this.counter++;
  }

  assign(other: Partial<VersionFields>): void {
    this.stateVersion = other.stateVersion ?? 0;
    this.timestamp = other.timestamp ?? 0;
    this.counter = other.counter ?? 0;
  }

  equals(other: Partial<VersionFields>): boolean {
    return (
      this.stateVersion === (other.stateVersion ?? 0) &&
      this.timestamp === (other.timestamp ?? 0) &&
      this.counter === (other.counter ?? 0)
    );
  }

  isNewerThan(other: VersionFields): boolean {
    return (
      (this.stateVersion - other.stateVersion || this.counter - other.counter || this.timestamp - other.timestamp) > 0
    );
  }

  fields(): VersionFields {
    return { counter: this.counter, stateVersion: this.stateVersion, timestamp: this.timestamp };
  }
}
