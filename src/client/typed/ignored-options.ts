// Warns of the options that `sendAll` and `cancelTimer` ignore. These methods cannot refuse unknown options, because programs written for
// earlier releases may pass any object that has a `signal`, such as a request.
import type { ClientContext } from '../cluster/client-context.ts'

const OPTION_NAMES = {
  sendAll: ['signal', 'tx', 'delay', 'at', 'retry'],
  cancelTimer: ['signal', 'tx'],
} as const

const RECORD_OPTIONS: ReadonlySet<string> = new Set([
  'key',
  'headers',
  'partition',
  'timestamp',
  'dependsOn',
  'id',
  'unique',
])

/**
 * Warns of options in a third argument, which the types of `send` and `sendAll` do not catch. An array causes no warning, because that is
 * what `Array.prototype.map` passes to its callback there.
 */
export function warnOfSecondOptions({ warnings }: ClientContext, topic: string, argument: unknown): void {
  if (typeof argument !== 'object' || argument === null || Array.isArray(argument)) return
  const detail = 'send and sendAll ignore a third argument. Put all options into the second one.'
  warnings.warn('option-ignored', topic, detail)
}

/** Warns once for each topic, method and option. */
export function warnOfIgnoredOptions(
  { warnings, environment }: ClientContext,
  topic: string,
  method: keyof typeof OPTION_NAMES,
  options: unknown,
): void {
  if (typeof options !== 'object' || options === null) return
  const known: readonly string[] = OPTION_NAMES[method]
  // An instance of a class, such as a request, has many properties that were never meant as options.
  const isPlain = Object.getPrototypeOf(Object.getPrototypeOf(options) ?? Object.prototype) === null
  for (const name of Object.keys(options)) {
    const isRecordOption = method === 'sendAll' && RECORD_OPTIONS.has(name)
    if (known.includes(name) || !(isPlain || isRecordOption)) continue
    const scope = `${topic}/${method}/${name}`
    if (Reflect.get(options, name) === undefined || !warnings.isDue('option-ignored', scope)) continue
    warnings.suppress('option-ignored', scope)
    const advice = isRecordOption
      ? 'Give it to each record instead.'
      : name === 'timeout'
        ? 'Pass { signal: AbortSignal.timeout(ms) } instead.'
        : `Its options are ${known.join(', ')}.`
    const detail = `${method}: the option ${JSON.stringify(name)} is ignored. ${advice}`
    environment.log.warn('option-ignored', { topic, detail })
  }
}
