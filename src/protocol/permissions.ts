/** The permission bits of a topic or a broker. RocketMQ calls this PermName. */
export const Perm = { PRIORITY: 8, READ: 4, WRITE: 2, INHERIT: 1 } as const;
