import { parseSizeBytes, plainRate } from '../../base/units.ts'
import { isByteRate, type QuotaName } from '../../model/quotas.ts'

/** Reads a quota as people write it. The `problem` begins with "must be", so that the caller can put the name in front. */
export function readQuotaValue(
  name: QuotaName,
  given: string,
): { readonly value: number } | { readonly problem: string } {
  const isBytes = isByteRate(name)
  const text = name === 'request_percentage' ? given : plainRate(given, isBytes ? 'bytes' : 'count')
  // Reject a byte count that has decimals but no unit: "1.000" means one thousand in some locales.
  const isPlain = (isBytes ? /^\d+ ?$/ : /^\d+(\.\d+)? ?$/).test(text)
  const value = isPlain ? Number(text) : isBytes ? parseSizeBytes(text) : null
  if (value !== null && value > 0 && (!isBytes || Number.isSafeInteger(value))) return { value }
  return {
    problem: `must be a number above 0${isBytes ? ', such as 1048576, 512KiB or 1MiB' : ''}, got ${JSON.stringify(given)}`,
  }
}
