import type { Log } from '../base/log.ts'
import type { StaticSettings } from '../core/metadata/settings/current-settings.ts'
import { describeListener, planListeners } from './listeners/listener-plan.ts'
import type { LoginConfig } from './security/login-config.ts'

/**
 * The names of the Kafka listeners on which the operator has asked for SASL PLAIN without TLS, which sends passwords in clear text. Listing
 * PLAIN among the mechanisms is not enough, because it may be meant for another listener. Logs a warning for each such listener, and for
 * each listener that is left without a mechanism.
 */
export function cleartextListeners(
  config: StaticSettings,
  { mode, mechanisms }: Pick<LoginConfig, 'mode' | 'mechanisms'>,
  log: Log,
): readonly (string | null)[] {
  if (mode === 'off' || !config.named.has('sasl.enabled.mechanisms') || !mechanisms.includes('PLAIN'))
    return []
  const isOnlyMechanism = mechanisms.length === 1
  const hasNoOtherUse = isOnlyMechanism && config.texts['ssl.certificate.location'] === null
  const names: (string | null)[] = []
  for (const listener of planListeners(config, 'kafka')) {
    if (listener.securityProtocol === 'SASL_PLAINTEXT' || hasNoOtherUse) {
      names.push(listener.name)
      log.warn('cleartext-passwords', {
        detail: `The ${describeListener(listener)} offers PLAIN without TLS, so passwords cross the network in clear text. Prefer SCRAM or TLS.`,
      })
    } else if (listener.tls === 'off' && isOnlyMechanism)
      log.warn('no-sasl-mechanism', {
        detail: `No client can log in on the ${describeListener(listener)}, because PLAIN needs TLS. Add SCRAM to sasl.enabled.mechanisms, or make the listener SASL_PLAINTEXT.`,
      })
  }
  return names
}
