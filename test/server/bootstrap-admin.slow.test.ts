import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it, vi } from 'vitest'
import { ControllerChannel } from '../../src/broker/cluster/controller-channel.ts'
import { VltavaError } from '../../src/model/errors.ts'
import { readBootstrapAdmin } from '../../src/server/bootstrap-admin.ts'
import { readConfig } from '../../src/server/config.ts'
import { startCluster, type TestCluster } from '../../src/testing/index.ts'
import { Stage } from '../support/stage.ts'
import { IS_WINDOWS } from '../support/system.ts'

const directory = mkdtempSync(join(tmpdir(), 'vltava-admin-'))
afterAll(() => rmSync(directory, { recursive: true }))

/** Windows has no endless device. */
const OVERSIZED_FILE = IS_WINDOWS ? process.execPath : '/dev/zero'

let files = 0
function settingsWith(content: string | Buffer) {
  const path = join(directory, `password-${files++}`)
  writeFileSync(path, content)
  return {
    login: 'required',
    authorizer: 'on',
    'super.users': 'User:admin',
    'bootstrap.admin.password.file': path,
  }
}

const read = (flags: Record<string, string>) =>
  readBootstrapAdmin(readConfig({ flags, environment: {}, file: null }))

describe('the settings of the bootstrap admin', () => {
  it.each([
    ['no line end', 'pä55 word'],
    ['CRLF and a BOM', '\ufeffpä55 word\r\n'],
    ['UTF-16', Buffer.from('\ufeffpä55 word\r\n', 'utf16le')],
  ])('a file with %s -> the password that a command reads from it', (_, content) => {
    expect(read(settingsWith(content))).toEqual({ name: 'admin', password: 'pä55 word' })
  })

  it.each([
    ['\n', {}, /password-\d+ is empty/],
    ['hunter2\nhunter2', {}, /has several lines/],
    ['hunter2', { 'bootstrap.admin.password.file': 'hunter2' }, /cannot be read \(ENOENT/],
    ['hunter2', { 'bootstrap.admin.password.file': OVERSIZED_FILE }, /larger than the limit/],
    ['hunter2', { login: 'off' }, /set login to required/],
    ['hunter2', { 'bootstrap.admin.user': 'root' }, /^super\.users: .*add User:root/],
    ['hunter2', { 'bootstrap.admin.user': 'a\u0007' }, /^bootstrap\.admin\.user: /],
    ['hunter2', { 'bootstrap.admin.user': 'root', 'bootstrap.admin.password.file': '' }, /needs a password/],
  ])('%j with %j -> refused without the password', (content, changed, message) => {
    const attempt = () => read({ ...settingsWith(content), ...changed })
    expect(attempt).toThrow(message)
    expect(attempt).not.toThrow(/hunter2/)
  })
})

describe('a cluster with a bootstrap admin', () => {
  async function restartAll(cluster: TestCluster): Promise<void> {
    for (const id of [1, 2, 3]) await cluster.kill(id)
    await Promise.all([1, 2, 3].map((id) => cluster.restart(id)))
    await cluster.whenReady()
  }

  const userNames = async (cluster: TestCluster, user: string, password: string) =>
    (await cluster.client({ auth: { user, password } }).admin.users.list()).map(({ name }) => name)

  it('the first attempt fails -> the task counts a failure, and its retry creates the user', async () => {
    const request = Reflect.get(ControllerChannel.prototype, 'request')
    let attempts = 0
    using _spy = vi.spyOn(ControllerChannel.prototype, 'request').mockImplementation(function (
      this: ControllerChannel,
      api,
      ...rest
    ) {
      if (api.name === 'alter-user' && ++attempts === 1)
        return Promise.reject(new VltavaError('REQUEST_TIMED_OUT'))
      return request.call(this, api, ...rest)
    })
    const stage = new Stage({ seed: 1, nodes: 1, voters: 1, settings: settingsWith('first') })
    stage.node(1).start()
    await stage.untilAllReady()
    const { image, tasks } = stage.node(1).server!.broker!
    expect([...image.users.keys()]).toEqual(['admin'])
    expect(tasks.monitor.totals.get('bootstrap-admin')?.failures).toBe(1)
  })

  it('three brokers start at once -> each knows the user when it is ready, and later changes survive restarts', async () => {
    await using cluster = await startCluster({
      settings: { ...settingsWith('first\n'), 'super.users': 'User:admin;User:ops' },
    })
    expect([1, 2, 3].map((id) => cluster.server(id).broker!.image.users.size)).toEqual([1, 1, 1])
    expect(await userNames(cluster, 'admin', 'first')).toEqual(['admin'])

    const { users } = cluster.client({ auth: cluster.operator }).admin
    await users.setPassword({ name: 'admin', password: 'second' })
    await restartAll(cluster)
    expect(await userNames(cluster, 'admin', 'second')).toEqual(['admin'])

    await users.create({ name: 'ops', password: 'third' })
    await users.delete('admin')
    await restartAll(cluster)
    expect(await userNames(cluster, 'ops', 'third')).toEqual(['ops'])
  })
})
