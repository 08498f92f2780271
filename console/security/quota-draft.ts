// Quotas as people read and type them. No I/O.
import { parseSizeBytes } from '../../src/base/units.ts'
import type { QuotaChanges } from '../../src/client/browser.ts'
import { configText, configToInput, NO_LIMIT } from '../../src/client/common/config-text.ts'
import {
  isByteRate,
  QUOTA_DEFAULT,
  type QuotaEntity,
  type QuotaName,
  type QuotaValues,
} from '../../src/model/quotas.ts'

export const QUOTA_LABELS: Readonly<Record<QuotaName, string>> = {
  producer_byte_rate: 'Produce rate',
  consumer_byte_rate: 'Consume rate',
  request_percentage: 'Request time',
  connection_creation_rate: 'New connections',
}

/** Byte rates are written like the settings that have this suffix. */
const BYTE_RATE = '.bytes.per.second'

export function quotaNamesOf(isAddress: boolean): readonly QuotaName[] {
  return isAddress
    ? ['connection_creation_rate']
    : ['producer_byte_rate', 'consumer_byte_rate', 'request_percentage']
}

export function quotaText(name: QuotaName, value: number): string {
  // Kafka's tools write "no limit" as the largest 64-bit integer.
  if (value >= Number.MAX_SAFE_INTEGER) return NO_LIMIT
  if (isByteRate(name)) return configText(BYTE_RATE, String(value))
  return `${value}${name === 'request_percentage' ? '%' : '/s'}`
}

export function quotaToInput(name: QuotaName, value: number | undefined): string {
  if (value === undefined) return ''
  if (value >= Number.MAX_SAFE_INTEGER) return NO_LIMIT
  return isByteRate(name) ? configToInput(BYTE_RATE, String(value)) : String(value)
}

/** The changes that turn `before` into the typed values. An empty field removes its quota, and an untouched one is not sent. */
export function quotaChanges(
  names: readonly QuotaName[],
  before: QuotaValues,
  typed: (name: QuotaName) => string,
): QuotaChanges {
  return Object.fromEntries(
    names
      .filter((name) => typed(name).trim() !== quotaToInput(name, before[name]))
      .map((name) => [name, parseQuota(name, typed(name).trim())]),
  )
}

function parseQuota(name: QuotaName, typed: string): number | null {
  if (typed === '') return null
  // Unlike a missing quota, this one overrides the default's.
  if (typed.toLowerCase() === NO_LIMIT) return Number.MAX_SAFE_INTEGER
  const isPercent = name === 'request_percentage'
  const text = typed.replace(isPercent ? /\s*%$/ : /\s*\/s$/, '')
  // Only a percentage may have decimals without a unit: "1.000" means one thousand in some locales.
  const isPlain = (isPercent ? /^\d+(\.\d+)?$/ : /^\d+$/).test(text)
  const value = isPlain ? Number(text) : isByteRate(name) ? parseSizeBytes(text) : null
  if (value !== null && value > 0 && value <= Number.MAX_SAFE_INTEGER) return value
  const form = isByteRate(name) ? 'a size such as 512KiB or 10MiB' : `a ${isPercent ? '' : 'whole '}number`
  throw new Error(`${QUOTA_LABELS[name]} must be ${form} above 0, or empty for no quota, not “${typed}”.`)
}

/** Such as `user ana with client id shop`. */
export function entityText({ user, clientId, ip }: QuotaEntity): string {
  const parts = [
    ['user', user],
    ['client id', clientId],
    ['address', ip],
  ] as const
  return parts
    .flatMap(([kind, name]) =>
      name === null ? [] : name === QUOTA_DEFAULT ? `each ${kind} (default)` : `${kind} ${name}`,
    )
    .join(' with ')
}
