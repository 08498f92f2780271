// Chooses what a codec with a schema stores, by trying the schema's output as a whole. Keys are always encoded in this way, so that the
// full client and the browser's reader spell them alike. It is part of every page that uses a codec, so it stays small and refuses the
// harder cases. The values of a typed topic use stored-form.ts instead, which solves those too.
import { andThen, type MaybeAsync } from '../../../base/async/maybe-async.ts'
import { toStringTag } from '../../../base/type-checks.ts'
import type { Format } from './value-check.ts'

type Fields = Readonly<Record<string, unknown>> | undefined

/** Stores the first candidate from which the schema makes `output`. */
export function storeWhole<Encoded>(
  format: Format<Encoded>,
  encoded: Encoded,
  input: unknown,
  output: unknown,
  read: (value: unknown) => MaybeAsync<{ readonly value?: unknown; readonly issues?: unknown }>,
): MaybeAsync<Encoded> {
  if (input === output) return encoded
  const candidates = [output, withInputs(input, output, true), withInputs(input, output, false)]
  const next = (): Encoded | Promise<Encoded> => {
    if (candidates.length === 0)
      throw new TypeError('the codec cannot store what the schema returns; convert it outside the schema')
    let stored: Encoded
    try {
      stored = format.serialize(candidates.shift(), { isConverted: false, losses: [] })
    } catch {
      return next()
    }
    if (stored === encoded) return stored
    return andThen(read(format.parse(stored)), (result) =>
      !result.issues && textOf(result.value) === textOf(output) ? stored : next(),
    )
  }
  return next()
}

/**
 * Has the fields of the output in their order, each with its value in the input if there is one.
 * @param respells whether a text is spelled as its output, so that 'Ada' becomes 'ada' if it is read as 'ada' or 'user:ada', and '07'
 * becomes '7' if it is read as a number. One that is read as an object becomes its JSON, as with a URL, or else lower case.
 */
function withInputs(input: unknown, output: unknown, respells: boolean): unknown {
  if (Array.isArray(input)) return input.map((item, i) => withInputs(item, (output as Fields)?.[i], respells))
  if (typeof input === 'string') {
    const core = input.trim().toLowerCase()
    if (typeof output === 'object') return respells ? ((output as Date | null)?.toJSON?.() ?? core) : input
    const text = String(output as string)
    // A text that its output lacks is never stored: other texts may give the same output, and a hash is meant to hide it.
    if (!respells) return text !== output || text.includes(input) ? input : text
    const start = text.toLowerCase().lastIndexOf(core)
    return start < 0 || text !== output ? text : text.slice(start, start + core.length)
  }
  if (toStringTag(input) !== '[object Object]') return input === undefined ? output : input
  return Object.fromEntries(
    Object.entries(output ?? {}).map(([key, field]) => [
      key,
      withInputs((input as Fields)![key], field, respells),
    ]),
  )
}

function textOf(value: unknown): string {
  return JSON.stringify(value, (_, part: unknown) =>
    typeof part === 'bigint' ? `${part}n` : part instanceof Map || part instanceof Set ? [...part] : part,
  )
}
