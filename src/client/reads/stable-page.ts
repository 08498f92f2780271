// The console, the gateway and the scan of dead letters report an open transaction themselves, or go on following the log.
// Their reads may end at an open transaction.

/** A key for the options of `client.read()`. It is a symbol, because it is not part of the public API. */
export const STOPS_AT_TRANSACTION = Symbol.for('vltava.stopsAtTransaction')

/** Makes the read end at the last stable offset without waiting. `onHeldBack` is called if a transaction may hide records there. */
export function stoppingAtTransaction<Options extends object>(
  options: Options,
  onHeldBack: () => void = () => {},
): Options {
  return { ...options, [STOPS_AT_TRANSACTION]: onHeldBack }
}
