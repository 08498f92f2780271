// The root file system of a container or a build step: an overlay of directories, entered in namespaces of its own.
// No base image can be pulled, so its stand-in has the right Node, and borrows libraries and programs from this machine.
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readlinkSync,
  realpathSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { run, shellLine, succeed, type Variables } from './processes.ts'
import { tool } from './tools.ts'

export const BASE_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'

const SYSTEM_DIRECTORIES = [
  '/bin',
  '/sbin',
  '/lib',
  '/lib64',
  '/usr/bin',
  '/usr/sbin',
  '/usr/lib',
  '/usr/lib64',
]
const DEVICES = ['/dev/null', '/dev/zero', '/dev/random', '/dev/urandom']

export interface Mount {
  /** A file or directory of this machine, which keeps its owner and mode; null for an empty tmpfs. */
  readonly source: string | null
  readonly target: string
  readonly readOnly?: boolean
}

export interface RootFilesystem {
  /** Read-only layers, the topmost first. */
  readonly layers: readonly string[]
  /** Receives what is written. Directories with this name and a suffix are made beside it. */
  readonly upper: string
  readonly readOnly: boolean
  readonly mounts: readonly Mount[]
}

export interface ProcessSpec {
  readonly command: readonly string[]
  /** The whole environment. */
  readonly env: Variables
  readonly workdir: string
  /** uid:gid */
  readonly user: string
  /** Supplementary groups. */
  readonly groups?: readonly number[]
}

const existingSystemDirectories = (): string[] => SYSTEM_DIRECTORIES.filter((path) => existsSync(path))

/** Writes the stand-in for `node:<major>-slim`. Node comes from npm's package `node`. */
export async function writeBaseLayer(directory: string, nodeMajor: number): Promise<void> {
  const at = (path: string): string => join(directory, path)
  for (const path of ['etc', 'tmp', 'opt', 'run', 'var/lib', 'usr/local/bin'])
    mkdirSync(at(path), { recursive: true })
  chmodSync(at('tmp'), 0o1777)
  for (const path of existingSystemDirectories())
    if (lstatSync(path).isSymbolicLink()) symlinkSync(readlinkSync(path), at(path))
  writeFileSync(at('etc/passwd'), 'root:x:0:0::/:/bin/sh\nnode:x:1000:1000::/:/bin/sh\n')
  writeFileSync(at('etc/group'), 'root:x:0:\nnode:x:1000:\n')
  writeFileSync(at('etc/nsswitch.conf'), 'hosts: files dns\n')
  const node = await succeed(run(['npx', '-y', '-p', `node@${nodeMajor}`, '-c', 'node -p process.execPath']))
  copyFileSync(node.trim(), at('usr/local/bin/node'))
  cpSync(dirname(dirname(realpathSync(tool('npm')))), at('usr/local/lib/node_modules/npm'), {
    recursive: true,
  })
  symlinkSync('../lib/node_modules/npm/bin/npm-cli.js', at('usr/local/bin/npm'))
}

/** The command that runs a process as PID 1 in the file system. Its mounts and its children end with it. */
export function isolatedCommand(filesystem: RootFilesystem, spec: ProcessSpec): string[] {
  const { layers, upper, readOnly } = filesystem
  const [root, work] = [`${upper}.root`, `${upper}.work`]
  for (const directory of [upper, root, work]) mkdirSync(directory, { recursive: true })
  const mounts: Mount[] = [
    ...existingSystemDirectories()
      .filter((path) => !lstatSync(path).isSymbolicLink())
      .map((path) => ({ source: path, target: path, readOnly: true })),
    ...DEVICES.map((path) => ({ source: path, target: path })),
    ...filesystem.mounts.toSorted((a, b) => a.target.length - b.target.length),
  ]
  const overlay = `lowerdir=${layers.join(':')},upperdir=${upper},workdir=${work}`
  const script = [
    shellLine('mount', '-t', 'overlay', '-o', overlay, 'overlay', root),
    shellLine('mount', '-t', 'proc', '-o', 'X-mount.mkdir', 'proc', `${root}/proc`),
    ...mounts.flatMap((mount) => mountLines(mount, root + mount.target)),
    ...(readOnly ? [shellLine('mount', '-o', 'remount,bind,ro', root)] : []),
    `exec ${shellLine('chroot', root, ...userCommand(spec))}`,
  ]
  return ['unshare', '--mount', '--pid', '--fork', '--kill-child', 'sh', '-ec', script.join('\n')]
}

function mountLines({ source, readOnly = false }: Mount, target: string): string[] {
  const options = `X-mount.mkdir,${readOnly ? 'ro' : 'rw'}`
  if (source === null) return [shellLine('mount', '-t', 'tmpfs', '-o', options, 'tmpfs', target)]
  const bind = shellLine('mount', '--bind', '-o', options, source, target)
  if (statSync(source).isDirectory()) return [bind]
  return [`${shellLine('test', '-e', target)} || ${shellLine('install', '-D', '/dev/null', target)}`, bind]
}

/** Switches to the user and the environment. Users other than root can never gain a capability. */
export function userCommand({ command, env, workdir, user, groups = [] }: ProcessSpec): string[] {
  const [, uid, gid] = /^(\d+):(\d+)$/.exec(user) ?? []
  if (uid === undefined) throw new Error(`The user "${user}" is not a numeric uid:gid.`)
  return [
    ...['setpriv', `--reuid=${uid}`, `--regid=${gid}`, '--pdeathsig=keep'],
    groups.length === 0 ? '--clear-groups' : `--groups=${groups.join(',')}`,
    ...(uid === '0' ? [] : ['--no-new-privs', '--bounding-set=-all', '--inh-caps=-all']),
    ...['env', '-i', '-C', workdir, ...Object.entries(env).map(([name, value]) => `${name}=${value}`)],
    ...command,
  ]
}
