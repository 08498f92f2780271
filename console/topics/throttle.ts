import type { Admin } from '../../src/client/browser.ts'
import { THROTTLE_SETTINGS, throttleConfigs } from '../../src/model/reassignment-throttle.ts'
import { SHORT_TIMEOUT } from '../app/client.ts'

/** Sets the cluster-wide throttle of reassignments, and returns a function that restores the previous one. */
export async function applyThrottle(
  { brokers }: Admin,
  bytesPerSecond: number,
): Promise<() => Promise<void>> {
  const former = (await brokers.describeConfigs(null, SHORT_TIMEOUT)).filter(
    ({ name, isDefault }) => THROTTLE_SETTINGS.includes(name) && !isDefault,
  )
  await brokers.alterConfigs({ broker: null, set: throttleConfigs(bytesPerSecond), ...SHORT_TIMEOUT })
  const set = Object.fromEntries(former.map(({ name, value }) => [name, value]))
  const unset = THROTTLE_SETTINGS.filter((name) => !(name in set))
  return () => brokers.alterConfigs({ broker: null, set, delete: unset, ...SHORT_TIMEOUT })
}
