// Refuses `id`, `ifVersion` and `ifEndOffset` in a plain send, which cannot check them. Plain sends ignore other unknown options. But if
// they ignored these, the record would be stored although the caller relies on a check for duplicates or on a condition.
import type { Log } from '../../base/log.ts'
import { VltavaError } from '../../model/errors.ts'

export function misplacedOptionError(call: string, name: string): VltavaError {
  const remedy = name === 'id' ? 'send(value, { id })' : `append(key, values, { ${name} })`
  const detail = `${call}: cannot check "${name}". Call ${remedy} of a typed topic, outside of a transaction.`
  return new VltavaError('INVALID_ARGUMENT', detail)
}

const SEND_ONLY_OPTIONS: readonly string[] = ['id', 'tx', 'delay', 'at', 'timerId']

export function refuseAppendOptions(options: unknown, call: string, log: Log): void {
  if (typeof options !== 'object' || options === null) return
  if ('ifVersion' in options) throw misplacedOptionError(call, 'ifVersion')
  if ('ifEndOffset' in options) throw misplacedOptionError(call, 'ifEndOffset')
  const { id, delay, at } = options as Readonly<Record<string, unknown>>
  if (id === undefined || !Object.hasOwn(options, 'id')) return
  // Programs for earlier releases may pass any object that has a `signal` as the options, such as a request or a job. Its `id` has nothing
  // to do with deduplication. So `id` is refused only if all other properties are options of a send too.
  if (!Object.keys(options).every((name) => SEND_ONLY_OPTIONS.includes(name))) return
  if (delay === undefined && at === undefined) throw misplacedOptionError(call, 'id')
  // Such a program may also pass its own object, such as a reminder, for its `at` or `delay`. So this is only a warning.
  log.warn('send-option-ignored', {
    detail: `${call}: a delayed send ignores "id". To replace a pending timer, name it with "timerId".`,
  })
}
