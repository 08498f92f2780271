import type { BrokerNode } from '../../broker/broker-node.ts'
import { nodeSettingOfGroupConfig } from '../../core/metadata/settings/group-configs.ts'
import { CONFIG_SOURCE_CODES, type KafkaConfig, toKafkaConfigs } from './config-mapping.ts'

/** A group's configs for Kafka's DescribeConfigs. One that overrides a broker setting lists that setting's values as further synonyms. */
export function describeGroupConfigs(broker: BrokerNode, groupId: string): KafkaConfig[] {
  const { configs } = broker.describeConfigs({ resource: 'group', name: groupId })
  const inherited = new Set<string | null>(configs.map(({ name }) => nodeSettingOfGroupConfig(name)))
  const ofBroker = broker.describeConfigs({ resource: 'broker', name: String(broker.nodeId) }).configs
  const settings = toKafkaConfigs(
    'broker',
    ofBroker.filter(({ name }) => inherited.has(name)),
  )
  return toKafkaConfigs('group', configs).map((config) => {
    const setting = settings.find(({ name }) => name === nodeSettingOfGroupConfig(config.name))
    if (setting === undefined) return config
    const own = config.synonyms.filter(({ source }) => source === CONFIG_SOURCE_CODES.group)
    return { ...config, synonyms: [...own, ...setting.synonyms] }
  })
}
