// What a program sees of `ClientInstance`. All its other members can change with any release.

/** The connections and routes that a client uses. To share them, pass one instance as the option `client` to several clients. */
export interface SharedClient {
  /** Brokers know the client by this id, which has the form `ip@instanceName`. */
  readonly clientId: string;
}
