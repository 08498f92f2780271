/** The type of `UNCHANGED`. */
export type Unchanged = symbol & { readonly '~unchanged': true }

/** Return it from the function of `topic.update()` to store nothing. */
export const UNCHANGED: Unchanged = Symbol.for('vltava.unchanged') as Unchanged

/** The result of `topic.update()` if its function returned `UNCHANGED`. */
export interface UnchangedResult<Value> {
  /** Nothing was stored. */
  readonly unchanged: true
  /** The key's value; null if it is absent. */
  readonly value: Value | null
  /** The version of that value, for `ifVersion`; null if the key is absent. */
  readonly version: string | null
}
