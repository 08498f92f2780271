// Plain sends ignore unknown options. They must not ignore an id or a condition, because the record would be stored regardless.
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
  // Released programs may pass any object for its signal, such as a request or a job, and that may have an id of its own.
  if (!Object.keys(options).every((name) => SEND_ONLY_OPTIONS.includes(name))) return
  if (delay === undefined && at === undefined) throw misplacedOptionError(call, 'id')
  // They may also pass one for its due time, such as a reminder.
  log.warn('send-option-ignored', {
    detail: `${call}: a delayed send ignores "id". To replace a pending timer, name it with "timerId".`,
  })
}
