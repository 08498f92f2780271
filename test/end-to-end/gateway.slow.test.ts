// The gateway as a process: killed, stopped, and as a part of a local cluster.
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { EventSource } from 'eventsource'
import { describe, expect, it, onTestFinished } from 'vitest'
import { LocalCluster } from '../../src/cli/local/local-cluster.ts'
import { freePorts } from '../../src/cli/local/ports.ts'
import { expectToBecome, statusOf } from '../cli/gateway-support.ts'
import { type CommandResult, makeDirectory, removeDirectory, runCommand } from './command.ts'
import { startGatewayProcess, startRoundRobin } from './gateways.ts'

const JSON_TYPE = { 'content-type': 'application/json' }

/** Runs commands in a new directory, so that they find the cluster in its ./.vltava. */
function inNewDirectory(): {
  readonly dataDir: string
  readonly vltava: (line: string) => Promise<CommandResult>
} {
  const cwd = makeDirectory('gateway')
  const dataDir = join(cwd, '.vltava')
  onTestFinished(async () => {
    if (LocalCluster.exists(dataDir)) await LocalCluster.load(dataDir).stop(10_000)
    removeDirectory(cwd)
  })
  return { dataDir, vltava: (line) => runCommand(line.split(' '), { cwd }) }
}

describe('vltava gateway', () => {
  it('HTTP-01: one of two gateways is killed during appends -> each is stored once, and an EventSource resumes', async () => {
    const { vltava } = inNewDirectory()
    const [brokerPort, port, otherPort] = (await freePorts(3)) as [number, number, number]
    const up = await vltava(`cluster up -d --brokers 1 --base-port ${brokerPort} --gateway-port ${port}`)
    expect(up).toMatchObject({ code: 0 })
    const args = ['-b', `127.0.0.1:${brokerPort}`, '--streams', 'streams']
    let victim = await startGatewayProcess(otherPort, args)
    const proxy = await startRoundRobin([victim.url, `http://127.0.0.1:${port}`])
    const path = '/v1/topics/streams/streams/answer'
    expect(await statusOf(fetch(proxy.url + path, { method: 'PUT', headers: JSON_TYPE }))).toBe(201)
    const seen: string[] = []
    const source = new EventSource(`${victim.url}${path}?offset=-1&live=sse`)
    onTestFinished(() => {
      source.close()
      proxy.close()
      victim.child.kill('SIGKILL')
    })
    source.addEventListener('data', ({ data }) => seen.push(...(JSON.parse(data) as string[])))

    const refusals: number[] = []
    const append = async (id: string, seq: number): Promise<void> => {
      const producer = { 'producer-id': id, 'producer-epoch': '0', 'producer-seq': String(seq) }
      const init = { method: 'POST', body: `"${id}${seq}"`, headers: { ...JSON_TYPE, ...producer } }
      const attempt = (): Promise<number> => statusOf(fetch(proxy.url + path, init)).catch(() => 502)
      // Both gateways get each append at once, as after a caller's timeout.
      await expectToBecome(async () => {
        const statuses = await Promise.all([attempt(), attempt()])
        refusals.push(...statuses.filter((status) => status >= 300 && status < 500))
        return statuses.some((status) => status < 300)
      }, true)
    }
    const ids = ['a', 'b', 'c', 'd']
    const sequences = Array.from({ length: 25 }, (_, seq) => seq)
    await Promise.all(
      ids.map(async (id) => {
        for (const seq of sequences) {
          await append(id, seq)
          if (id !== 'a' || seq !== 8) continue
          await expectToBecome(() => seen.length > 0, true)
          victim.child.kill('SIGKILL')
        }
      }),
    )
    expect(refusals).toEqual([])
    await victim.done
    victim = await startGatewayProcess(otherPort, args)
    const stored = (await (await fetch(proxy.url + path)).json()) as string[]
    for (const id of ids)
      expect(stored.filter((value) => value.startsWith(id))).toEqual(sequences.map((seq) => `${id}${seq}`))
    await expectToBecome(() => seen, stored)

    // Windows has no SIGTERM.
    if (process.platform === 'win32') return
    victim.child.kill('SIGTERM')
    const { code, stdout, stderr } = await victim.done
    expect([code, stdout.toString()]).toEqual([0, expect.stringMatching(`at ${victim.url}\n  curl `)])
    expect(
      stderr
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line).event),
    ).toContain('stopped')
    expect(stderr).not.toContain('offset=')
  })
})

describe('cluster up --gateway', () => {
  it('a busy port, a start, a crash, a restart with --locked, and its removal -> status, logs and down follow it', async () => {
    const { dataDir, vltava } = inNewDirectory()
    const [brokerPort, port] = (await freePorts(2)) as [number, number]
    const url = `http://127.0.0.1:${port}`
    const first = `cluster up -d --brokers 1 --base-port ${brokerPort} --gateway --gateway-port ${port}`
    const gatewayStatus = async (): Promise<{ pid: number } | undefined> =>
      JSON.parse((await vltava('cluster status --json')).stdout.toString()).gateway
    const other = createServer((_, res) => res.end()).listen(port, '127.0.0.1')
    await once(other, 'listening')
    const refused = await vltava(first)
    await once(other.close(), 'close')
    expect(refused).toMatchObject({ code: 1, stderr: expect.stringMatching(/is in use.*--gateway-port/) })
    expect(existsSync(dataDir)).toBe(false)

    expect(await vltava(first)).toMatchObject({
      code: 0,
      stderr: expect.stringContaining(`gateway is at ${url}`),
    })
    await vltava('topic create payments')
    const records = `${url}/v1/topics/payments/records?key=ada`
    const form = { 'content-type': 'application/x-www-form-urlencoded' }
    expect(await statusOf(fetch(records, { method: 'POST', body: '{"cents":1250}', headers: form }))).toBe(
      200,
    )
    const stream = `${url}/v1/topics/streams/streams/a`
    expect(await statusOf(fetch(stream, { method: 'PUT', body: 'kept' }))).toBe(201)
    expect((await vltava('cluster logs gateway')).stdout.toString()).toContain(`serving url=${url}`)

    const running = await gatewayStatus()
    expect(running).toMatchObject({ url, state: 'up' })
    process.kill(running!.pid, 'SIGKILL')
    await expectToBecome(gatewayStatus, { url, pid: null, state: 'down' })
    expect(await vltava('cluster up -d')).toMatchObject({ code: 0 })
    const events = await fetch(`${records}&offset=-1&live=sse`)
    const [text, down] = await Promise.all([events.text(), vltava('cluster down')])
    expect(text).toContain('cents')
    expect(down.stderr).toBe('The gateway stopped.\n1 broker stopped.\n')

    expect(await vltava('cluster up -d --locked')).toMatchObject({ code: 0 })
    expect(await statusOf(fetch(stream))).toBe(401)
    const password = (await vltava('user create admin --cluster-secret-file .vltava/cluster.secret')).stdout
    writeFileSync(join(dataDir, '..', 'password'), password, { mode: 0o600 })
    const token = await vltava('token create --read streams --user admin --password-file password')
    const headers = { authorization: `Bearer ${token.stdout.toString().trim()}` }
    expect(await (await fetch(stream, { headers })).text()).toBe('kept')
    await expectToBecome(
      async () => (await fetch(`${url}/readyz`)).json(),
      expect.objectContaining({ warnings: [] }),
    )

    expect(await vltava('cluster up -d --no-gateway')).toMatchObject({ code: 0 })
    await expect(fetch(`${url}/healthz`)).rejects.toThrow()
    expect(await gatewayStatus()).toBeUndefined()
    await vltava('cluster down --delete-data --yes')
    expect(existsSync(dataDir)).toBe(false)
  })
})
