// Converts config values with units (`7d`, `64MiB`) to the plain numbers that brokers store. This happens before the
// request is sent, so it also works with brokers that know no units, and the Kafka listener stays as strict as Kafka.
import { plainConfigRate, type QuantityUnit, readQuantity } from '../../base/units.ts'
import { VltavaError } from '../../model/errors.ts'

/** Clients do not have the tables of configs, but Kafka's names contain the unit. A test compares this list with the tables. */
const UNIT_BY_NAME: readonly (readonly [RegExp, QuantityUnit])[] = [
  [/\.ms$/, 'ms'],
  [/\.seconds$/, 's'],
  [/\.minutes$/, 'minutes'],
  [/\.hours$/, 'hours'],
  [/\.bytes(\.|$)|\.buffer\.size$|\.throttled\.rate$/, 'bytes'],
]

/** The unit of a topic config or broker setting; null if it is neither a duration nor a size. */
export function configUnit(name: string): QuantityUnit | null {
  return UNIT_BY_NAME.find(([pattern]) => pattern.test(name))?.[1] ?? null
}

/**
 * Returns the configs with every duration and size as a plain number. The broker checks names and ranges.
 * @throws VltavaError INVALID_CONFIG if a unit does not fit its config
 */
export function withPlainNumbers(configs: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(configs).map(([name, text]) => [name, plainValue(name, text)]))
}

function plainValue(name: string, given: string): string {
  const text = plainConfigRate(name, given)
  const unit = configUnit(name)
  if (unit === null || /^-?\d+$/.test(text.trim())) return text
  const read = readQuantity(text, unit)
  if ('problem' in read) throw new VltavaError('INVALID_CONFIG', `${name} ${read.problem}.`)
  return String(read.value)
}
