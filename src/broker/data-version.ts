// The version of a table shows which of two copies is newer. Its fields are compared in this order: the version of the
// state machine (the number of the last election), the counter, and the time. RocketMQ's class has the same name.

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

  assign(other: { stateVersion?: number; timestamp?: number; counter?: number }): void {
    this.stateVersion = other.stateVersion ?? 0;
    this.timestamp = other.timestamp ?? 0;
    this.counter = other.counter ?? 0;
  }

  equals(other: { stateVersion?: number; timestamp?: number; counter?: number }): boolean {
    return (
      this.stateVersion === (other.stateVersion ?? 0) &&
      this.timestamp === (other.timestamp ?? 0) &&
      this.counter === (other.counter ?? 0)
    );
  }

  isNewerThan(other: { stateVersion: number; timestamp: number; counter: number }): boolean {
    return (
      (this.stateVersion - other.stateVersion || this.counter - other.counter || this.timestamp - other.timestamp) > 0
    );
  }

  fields(): { counter: number; stateVersion: number; timestamp: number } {
    return { counter: this.counter, stateVersion: this.stateVersion, timestamp: this.timestamp };
  }
}
