/** The configs that throttle partition reassignment, in bytes per second. The CLI and the console set both on all brokers. */
export const THROTTLE_SETTINGS: readonly string[] = [
  'leader.replication.throttled.rate',
  'follower.replication.throttled.rate',
]

export function throttleConfigs(bytesPerSecond: number): Readonly<Record<string, string>> {
  return Object.fromEntries(THROTTLE_SETTINGS.map((name) => [name, String(bytesPerSecond)]))
}
