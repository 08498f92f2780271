// Finds or installs the programs that the parts of `npm run test:all` need. A missing one stops the run before its first test.
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { homedir } from 'node:os'
import { delimiter, join } from 'node:path'

const INSTALL_TIMEOUT_MS = 900_000
const S3_PREFIX = join(homedir(), '.cache/vltava-s3')
const DEPLOY_PREFIX = join(homedir(), '.cache/vltava-deploy')
const WORKFLOW_PREFIX = join(homedir(), '.cache/vltava-workflows')
/** Debian keeps PostgreSQL's server off PATH. */
const POSTGRES_ROOT = '/usr/lib/postgresql'

/** Tells the tests where the programs are, and to fail rather than skip without one. */
export const TOOL_ENV = {
  S3_TOOLS: process.env['S3_TOOLS'] || join(S3_PREFIX, 'bin'),
  DEPLOY_TOOLS: process.env['DEPLOY_TOOLS'] || join(DEPLOY_PREFIX, 'bin'),
  WORKFLOW_TOOLS: process.env['WORKFLOW_TOOLS'] || join(WORKFLOW_PREFIX, 'bin'),
  REQUIRE_CHROMIUM: '1',
  REQUIRE_DEPLOY_TOOLS: '1',
  REQUIRE_FRAMEWORKS: '1',
  REQUIRE_GO: '1',
  REQUIRE_MINIO: '1',
  REQUIRE_NGINX: '1',
  REQUIRE_POSTGRES: '1',
  REQUIRE_SHELLS: '1',
}

/**
 * @param {string} program
 * @param {string[]} directories
 */
function has(program, ...directories) {
  return [...directories, ...(process.env['PATH'] ?? '').split(delimiter)].some((path) =>
    existsSync(join(path, program)),
  )
}

function hasPostgres() {
  const versions = existsSync(POSTGRES_ROOT) ? readdirSync(POSTGRES_ROOT) : []
  return has('initdb', ...versions.map((version) => join(POSTGRES_ROOT, version, 'bin')))
}

/**
 * @typedef {object} Tool
 * @property {string | string[]} [debian] Debian's packages
 * @property {{ packages: string[], prefix: string }} [conda] conda-forge's packages, and where they are installed
 * @property {() => boolean} [isFound] Without it, the tool's name is that of a program on PATH.
 */

/** @typedef {keyof typeof TOOLS} ToolName */

/** @satisfies {Record<string, Tool>} */
const TOOLS = {
  chromium: {
    debian: 'chromium-headless-shell',
    isFound: () =>
      'CHROMIUM_PATH' in process.env ||
      ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome'].some((name) => has(name)),
  },
  curl: { debian: 'curl' },
  go: { debian: 'golang-go' },
  ip: { debian: 'iproute2' },
  javac: { debian: 'default-jdk-headless' },
  kcat: { debian: 'kcat' },
  mvn: { debian: 'maven' },
  nginx: { debian: 'nginx', isFound: () => has('nginx', '/usr/sbin') },
  openssl: { debian: 'openssl' },
  postgres: { debian: 'postgresql', isFound: hasPostgres },
  python3: { debian: 'python3-venv' },
  shells: {
    debian: ['bash-completion', 'bsdutils', 'fish', 'zsh'],
    isFound: () =>
      ['fish', 'script', 'zsh'].every((name) => has(name)) &&
      has('bash_completion', '/usr/share/bash-completion'),
  },
  strace: { debian: 'strace' },
  'systemd-analyze': { debian: 'systemd' },
  // Without ShellCheck, actionlint silently leaves the shell scripts unchecked.
  actionlint: {
    conda: { packages: ['actionlint', 'shellcheck'], prefix: WORKFLOW_PREFIX },
    isFound: () => ['actionlint', 'shellcheck'].every((name) => has(name, TOOL_ENV.WORKFLOW_TOOLS)),
  },
  minio: {
    conda: { packages: ['minio-server'], prefix: S3_PREFIX },
    isFound: () => has('minio', TOOL_ENV.S3_TOOLS),
  },
  'deploy-tools': {
    conda: {
      packages: [
        'docker-compose',
        'etcd',
        'kubernetes-client',
        'kubernetes-helm',
        'kubernetes-server',
        'prometheus',
      ],
      prefix: DEPLOY_PREFIX,
    },
    isFound: () =>
      ['docker-compose', 'etcd', 'helm', 'kube-apiserver', 'kubectl', 'prometheus'].every((name) =>
        has(name, TOOL_ENV.DEPLOY_TOOLS),
      ),
  },
}

/** @type {(name: ToolName) => Tool} */
const toolNamed = (name) => TOOLS[name]
/** @param {ToolName[]} names */
const missingOf = (names) => [...new Set(names)].filter((name) => !(toolNamed(name).isFound?.() ?? has(name)))

/** @param {ToolName[]} names */
function installCommands(names) {
  const tools = names.map(toolNamed)
  const debian = tools.flatMap((tool) => tool.debian ?? [])
  const apt = [
    ['apt-get', '-qq', 'update'],
    ['apt-get', '-qq', 'install', '--no-install-recommends', ...debian],
  ]
  const create = ['micromamba', 'create', '--quiet', '--yes', '--channel', 'conda-forge', '--prefix']
  return [
    ...(debian.length > 0 ? apt : []),
    ...tools.flatMap(({ conda }) =>
      conda === undefined ? [] : [[...create, conda.prefix, ...conda.packages]],
    ),
  ]
}

/**
 * Installs what it may: Debian's packages only as root. Returns null, or what is still missing and how to get it.
 * @param {ToolName[]} names
 */
export function provideTools(names) {
  for (const [program = '', ...args] of installCommands(missingOf(names))) {
    if (!has(program) || (program === 'apt-get' && process.getuid?.() !== 0)) continue
    console.log(`${program} ${args.join(' ')}`)
    spawnSync(program, args, {
      env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' },
      stdio: ['ignore', 'ignore', 'inherit'],
      timeout: INSTALL_TIMEOUT_MS,
    })
  }
  const missing = missingOf(names)
  if (missing.length === 0) return null
  const commands = installCommands(missing).map(
    (words) => `  ${words[0] === 'apt-get' ? 'sudo ' : ''}${words.join(' ')}`,
  )
  return [
    `The tests need ${missing.join(', ')}. On Debian, with micromamba for conda-forge's packages:`,
    ...commands,
  ].join('\n')
}
