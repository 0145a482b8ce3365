// Reads from the settings that a broker tells which checks of access control it makes.

export interface Checks {
  readonly authentication: boolean;
  readonly authorization: boolean;
}

/** `settings` is an answer to GET_BROKER_CONFIG. The switches of RocketMQ 4.x turn on both checks. */
export function checksIn(settings: ReadonlyMap<string, string>): Checks {
  const isOn = (key: string): boolean => settings.get(key)?.trim().toLowerCase() === 'true';
  const hasOldSwitch = isOn('aclEnable') || isOn('enableACL');
  return {
    authentication: hasOldSwitch || isOn('authenticationEnabled'),
    authorization: hasOldSwitch || isOn('authorizationEnabled'),
  };
}
