// Plain sends ignore unknown options. They must not ignore an id or a condition, because the record would be stored regardless.
import { VltavaError } from '../../model/errors.ts'

export function misplacedOptionError(call: string, name: string): VltavaError {
  const remedy = name === 'id' ? 'send(value, { id })' : `append(key, values, { ${name} })`
  const detail = `${call}: cannot check "${name}". Call ${remedy} of a typed topic, outside of a transaction.`
  return new VltavaError('INVALID_ARGUMENT', detail)
}

export function refuseAppendOptions(options: unknown, call: string): void {
  if (typeof options !== 'object' || options === null) return
  if ('ifVersion' in options) throw misplacedOptionError(call, 'ifVersion')
  if ('ifEndOffset' in options) throw misplacedOptionError(call, 'ifEndOffset')
  // An event emitter that calls `send` may add an instance with an id of its own, such as a socket.
  if ('id' in options && (options.constructor?.name ?? 'Object') === 'Object')
    throw misplacedOptionError(call, 'id')
}
