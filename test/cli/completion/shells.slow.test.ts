// Presses Tab in real shells, against a real cluster, and checks the arguments that the command then gets.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { delimiter, join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { SHELLS, type Shell } from '../../../src/cli/completion/shell-words.ts'
import { freePorts } from '../../../src/cli/local/ports.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { LAUNCHER, makeDirectory, removeDirectory } from '../../end-to-end/command.ts'
import { lacksPty, type Pty, startPty } from '../pty.ts'

/** Each begins with another character. */
const ODD_NAMES = [
  'a b  c',
  "c'mon'",
  'd"x" !! \\',
  'e$(touch ran)`touch ran`',
  'f*?[a]{b,c}',
  'g:h=i@j',
  'k;touch ran|x&>y#',
  'žluťoučký 🐎',
  '~root',
  "'q",
  '$HOME',
]
const START: Readonly<Record<Shell, (home: string) => string>> = {
  bash: (home) => `bash --noprofile --rcfile ${home}/.bashrc`,
  zsh: () => 'zsh -d',
  fish: () => 'fish',
}
const STARTUP_FILES = {
  '.bashrc': `PS1='READY> '; . /usr/share/bash-completion/bash_completion; eval "$(vltava completion bash)"`,
  '.zshrc': `PS1='READY> '; source <(vltava completion zsh)`,
  '.config/fish/config.fish': `function fish_prompt; echo -n 'READY> '; end
set fish_autosuggestion_enabled 0; vltava completion fish | source`,
  // A busy machine can miss the deadline, so it only applies with the file "impatient".
  'bin/vltava': `#!${process.execPath}
const args = process.argv.slice(2)
if (!require('node:fs').existsSync('impatient')) process.kill = () => true
if (args[0] === '__complete' || args[0] === 'completion') require(${JSON.stringify(LAUNCHER)})
else console.log('ARGS' + JSON.stringify(args) + 'END')`,
  'notes file.txt': '',
  'nodes/empty': '',
  // Without this directory, fish starts a job that parses all man pages.
  '.local/share/fish/generated_completions/empty': '',
}

describe.skipIf(lacksPty(...SHELLS))('completion in a terminal', () => {
  const home = makeDirectory('completion')
  const silent = createServer((socket) => socket.on('error', () => {}).resume())
  let cluster: TestCluster

  beforeAll(async () => {
    for (const [path, text] of Object.entries(STARTUP_FILES)) {
      mkdirSync(join(home, path, '..'), { recursive: true })
      writeFileSync(join(home, path), `${text}\n`, { mode: 0o755 })
    }
    execFileSync('mkfifo', [join(home, 'pipe')])
    await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
    cluster = await startCluster({ brokers: 1, sockets: true })
    const { admin } = cluster.client()
    await admin.createTopic({ name: 'orders', partitions: 1 })
    for (const group of [...ODD_NAMES, 'billing', 'm x1', 'm x$2', 'p q', 'p$r', '--yes', 'r\u202eevil'])
      await admin.groups.reset({ group, to: 'end', topics: ['orders'] })
    await admin.queues.reset({ queue: '~/senders: eu', to: 'end', topics: ['orders'] })
  })

  afterAll(async () => {
    silent.close()
    await cluster.stop()
    removeDirectory(home)
  })

  describe.each(SHELLS)('%s', (shell) => {
    let pty: Pty

    beforeAll(async () => {
      const PATH = `${join(home, 'bin')}${delimiter}${process.env['PATH']}`
      pty = startPty(START[shell](home), { HOME: home, PATH, VLTAVA_BOOTSTRAP: cluster.bootstrap }, home)
      await pty.readUntil(/READY>/)
    })

    afterAll(() => pty.close())

    async function enter(keys: string): Promise<{ readonly args: string[]; readonly screen: string }> {
      pty.type(`vltava ${keys}\r`)
      const screen = await pty.readUntil(/ARGS.*END.*READY>/s)
      return { args: JSON.parse(/ARGS(.*)END/.exec(screen)![1]!) as string[], screen }
    }

    it.each<[string, string[]]>([
      ['gro\tdes\tbi\t--js\t', ['group', 'describe', 'billing', '--json']],
      ['consume -t or\t-g bi\t', ['consume', '-t', 'orders', '-g', 'billing']],
      ['consume orders --queue=\t', ['consume', 'orders', '--queue=~/senders: eu']],
      ['queue describe \t', ['queue', 'describe', ...(shell === 'fish' ? [] : ['~/senders: eu'])]],
      ['explain or\t\t', ['explain', 'orders/0']],
      ['group describe g:h=\t', ['group', 'describe', 'g:h=i@j']],
      ['group describe m\t1\t', ['group', 'describe', 'm x1']],
      ['group describe p\\ \t', ['group', 'describe', 'p q']],
      ['group delete -- --y\t', ['group', 'delete', '--', '--yes']],
      ['get -b 127.0.0.1:x or\t', ['get', '-b', '127.0.0.1:x', 'or']],
      ['group describe r\t', ['group', 'describe', 'r']],
      ['group describe not\t', ['group', 'describe', 'not']],
      ['produce orders --file not\t', ['produce', 'orders', '--file', 'notes file.txt']],
      ['produce orders --file=not\t', ['produce', 'orders', '--file=notes file.txt']],
      [
        'topic describe --user a --password-file pipe or\t',
        ['topic', 'describe', '--user', 'a', '--password-file', 'pipe', 'or'],
      ],
    ])('%j -> %j', async (keys, expected) => {
      expect((await enter(keys)).args).toEqual(expected)
    })

    it('a directory is meant -> no files', async () => {
      expect((await enter('serve --data-dir no\t')).args[2]).toMatch(/^nodes\/?$/)
    })

    it.each([
      ...ODD_NAMES.map((name) => [
        name,
        name.replace(/^(?:([~'$])|(.)).*/u, (_, odd, plain) => plain ?? `\\${odd}`),
      ]),
      ...["'", '"'].flatMap((quote) => ODD_NAMES.slice(0, 6).map((name) => [name, quote + name[0]])),
    ])('the group %s, begun as %s -> reaches the command exactly, and runs nothing', async (name, typed) => {
      expect((await enter(`group describe ${typed}\t`)).args).toEqual(['group', 'describe', name])
      expect(existsSync(join(home, 'ran'))).toBe(false)
    })

    it('a list of all groups -> runs nothing, and has no name that could mislead', async () => {
      pty.type(`vltava group describe \t${shell === 'bash' ? '\t' : ''}`)
      const listing = await pty.readUntil(/luťoučký/)
      pty.type('\x05\x15')
      const { screen } = await enter('version')
      expect(listing + screen).toContain('billing')
      expect(listing + screen).not.toMatch(/evil|--yes|notes/)
      expect(existsSync(join(home, 'ran'))).toBe(false)
    })

    it.skipIf(shell === 'fish')(
      '--bootstrap after the cursor -> overrides the environment, and a closed port gives nothing',
      async () => {
        const address = `127.0.0.1:${(await freePorts(1))[0]}`
        const back = '\x02'.repeat(` -b ${address}`.length)
        expect((await enter(`get or -b ${address}${back}\t`)).args).toEqual(['get', 'or', '-b', address])
        const { args } = await enter(`get or -b $VLTAVA_BOOTSTRAP${'\x02'.repeat(21)}\t`)
        expect(args).toEqual(['get', 'orders', '-b', cluster.bootstrap])
      },
    )

    it('a silent cluster -> gives up without a message', async ({ onTestFinished }) => {
      writeFileSync(join(home, 'impatient'), '')
      onTestFinished(() => removeDirectory(join(home, 'impatient')))
      const address = `127.0.0.1:${(silent.address() as AddressInfo).port}`
      const { args, screen } = await enter(`get -b ${address} or\t`)
      expect(args).toEqual(['get', '-b', address, 'or'])
      expect(screen).not.toMatch(/kill|signal|error|vltava:/i)
    })
  })
})
