/** Clients parse this wording to show the range with units (client/common/config-text.ts). */
export function describeAllowedRange(range: {
  readonly unit: string
  readonly min: number
  readonly max: number
}): string {
  const { unit, min, max } = range
  return `a whole number ${unit === 'count' ? '' : `of ${unit} `}from ${min} to ${max}`
}
