/** Whether a value of `brokerRole` is that of a slave. An acting master is one too, and an unknown role is not. */
export function isSlaveRole(role: unknown): boolean {
  return role === 'SLAVE';
}
