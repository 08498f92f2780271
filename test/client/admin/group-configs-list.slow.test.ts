import { expect, it } from 'vitest'
import { forEachConcurrently } from '../../../src/base/async/concurrency.ts'
import { GROUP_CONFIGS_PAGE_MAX } from '../../../src/formats/protocol/configs.ts'
import { withShop } from '../shop.ts'

it(
  'groups.listConfigs: more groups than fit into a page -> all of them',
  withShop({}, async ({ client: { admin } }) => {
    const names = Array.from({ length: GROUP_CONFIGS_PAGE_MAX + 1 }, (_, i) => `g${i}`)
    await forEachConcurrently(names, 32, (group) =>
      admin.groups.alterConfigs({ group, set: { 'share.delivery.count.limit': '3' } }),
    )
    expect([...(await admin.groups.listConfigs()).keys()]).toEqual(names.toSorted())
  }),
)
