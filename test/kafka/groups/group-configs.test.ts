import { expect, it } from 'vitest'
import { GROUP_CONFIGS } from '../../../src/core/metadata/settings/group-configs.ts'
import {
  alterConfigsApi,
  describeConfigsApi,
  incrementalAlterConfigsApi,
} from '../../../src/formats/kafka-wire/apis/configs.ts'
import { groupHeartbeat } from '../../../src/formats/protocol/groups.ts'
import { addConfigHandlers } from '../../../src/kafka/admin/configs.ts'
import { groupId, WiredGroup } from '../../broker/groups/wired-group.ts'
import { JOIN_848, KafkaGroup } from './kafka-group.ts'

const SESSION = 'consumer.session.timeout.ms'
const HEARTBEAT = 'consumer.heartbeat.interval.ms'
const RESOURCE = { resourceType: 32, resourceName: groupId }

it('set through either protocol -> native and Kafka members follow, also at the next coordinator; other groups do not', async () => {
  const group = await new WiredGroup({
    'group.consumer.min.session.timeout.ms': 1_000,
    'group.consumer.min.heartbeat.interval.ms': 100,
  }).start()
  const set = { [SESSION]: '3s', [HEARTBEAT]: '400' }
  await group.stage.done(group.admin.groups.alterConfigs({ group: groupId, set }))
  group.coordinator.losePower()
  await group.follow()
  const kafka = new KafkaGroup(group)
  const joined = await kafka.beat848('kafka', 0, JOIN_848)
  const native = await group.wire.ask(groupHeartbeat, group.heartbeatOf('native'))
  for (const { heartbeatIntervalMs } of [joined, native]) expect(Math.ceil(heartbeatIntervalMs / 100)).toBe(4)
  expect(native.sessionTimeoutMs).toBe(3_000)
  const other = { ...group.heartbeatOf('native'), groupId: `${groupId}bb` }
  expect((await group.wire.ask(groupHeartbeat, other)).sessionTimeoutMs).toBe(45_000)
  await group.stage.pass(3_100)
  expect((await group.stage.done(group.admin.groups.describe(groupId))).members).toEqual([])
})

it("Kafka's config APIs -> set, replace and describe them as Kafka does", async () => {
  const group = await new WiredGroup({ 'group.consumer.session.timeout.ms': 30_000 }).start()
  const kafka = new KafkaGroup(group)
  addConfigHandlers(kafka, group.coordinator.server!.broker!)
  const alter = async (
    name: string,
    value: string | null,
    configOperation = 0,
    resourceName = groupId,
  ): Promise<number> => {
    const resources = [{ ...RESOURCE, resourceName, configs: [{ name, value, configOperation }] }]
    return (await kafka.ask(incrementalAlterConfigsApi, { resources })).responses[0]!.errorCode
  }
  const describe = async (configurationKeys: string[] | null): Promise<readonly object[]> =>
    (
      await kafka.ask(describeConfigsApi, {
        resources: [{ ...RESOURCE, configurationKeys }],
        includeSynonyms: true,
      })
    ).results[0]!.configs
  const listed = Object.keys(GROUP_CONFIGS).filter((name) => !GROUP_CONFIGS[name]!.isHidden)
  const named = (names: string[]) => names.toSorted().map((name) => ({ name }))
  expect(await describe(null)).toMatchObject(named(listed))
  expect([
    await alter(SESSION, '50000'),
    await alter('streams.num.warmup.replicas', '3'),
    await alter('unknown', null, 1),
    await alter('unknown', '1'),
    await alter(SESSION, '1000'),
    await alter(SESSION, '1', 2),
    await alter(SESSION, '50000', 0, ''),
  ]).toEqual([0, 0, 0, 40, 40, 40, 42])
  expect(await describe(null)).toMatchObject(named([...listed, 'streams.num.warmup.replicas']))
  expect(await describe([SESSION])).toMatchObject([
    {
      value: '50000',
      configSource: 8,
      configType: 3,
      readOnly: false,
      synonyms: [
        { name: SESSION, value: '50000', source: 8 },
        { name: `group.${SESSION}`, value: '30000', source: 4 },
        { name: `group.${SESSION}`, value: '45000', source: 5 },
      ],
    },
  ])
  await kafka.ask(alterConfigsApi, {
    resources: [{ ...RESOURCE, configs: [{ name: HEARTBEAT, value: '7000' }] }],
  })
  expect(await describe([HEARTBEAT, SESSION])).toMatchObject([
    { value: '7000', configSource: 8 },
    { value: '30000', configSource: 4 },
  ])
})
