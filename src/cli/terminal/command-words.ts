// The names under which users of other tools look for Vltava's commands. After an unknown command, the error uses these tables to suggest
// what was meant. They never make a command run.

/**
 * Maps a typed word to the command names that it may mean. The first of those names that exists at that place of the command line is
 * suggested.
 */
export const SYNONYMS: Readonly<Record<string, readonly string[]>> = {
  ...each('show info get inspect view', ['describe', 'status', 'list']),
  ...each('ls list', ['list', 'describe', 'status']),
  ...each('status describe', ['describe', 'status', 'list']),
  ...each('rm del delete remove drop destroy', ['delete', 'remove', 'remove-voter', 'unregister', 'cancel']),
  ...each('create add new make', ['create', 'add', 'add-voter', 'schedule', 'set']),
  ...each('alter update edit modify change set', ['alter', 'update', 'set']),
  ...each('cat tail read sub subscribe consumer receive', ['consume']),
  ...each('pub publish send write put producer', ['produce']),
  ...each('seek rewind reset-offsets', ['reset']),
  ...each('trim trim-prefix truncate purge', ['delete-records']),
  ...each('retry redrive', ['replay']),
  ...each('consumer-group consumer-groups consumers', ['group']),
  ...each('ctx context contexts', ['profile']),
  ...each('perf benchmark', ['bench']),
  start: ['up'],
  stop: ['down'],
  rebalance: ['balance'],
  decommission: ['drain'],
  recommission: ['uncordon'],
  grant: ['add'],
  revoke: ['remove'],
  switch: ['use'],
  txn: ['transaction'],
}

/** Maps typed words to whole command lines, for the cases in which replacing one word does not lead to the right command. */
export const PHRASES: Readonly<Record<string, readonly string[]>> = {
  ...each('start run', ['cluster up', 'serve']),
  ...each('status info ps', ['cluster status']),
  ...each('lag offsets', ['group describe']),
  ...each('node nodes', ['broker list']),
  ...each('job jobs', ['queue jobs']),
  ...each('import diff', ['apply']),
  ...each('login connect', ['profile add']),
  ...each('cron schedules', ['timer schedule', 'timer list']),
  metadata: ['cluster status', 'topic list'],
  security: ['user', 'acl'],
  logs: ['cluster logs'],
  restart: ['cluster down', 'cluster up'],
  'cluster restart': ['cluster down', 'cluster up'],
  'cluster create': ['cluster up'],
  'cluster metadata': ['cluster status'],
  'cluster brokers': ['broker list'],
  'broker start': ['serve'],
  'broker logs': ['cluster logs'],
  'topic add-partitions': ['topic alter'],
  'group lag': ['group describe'],
  'group offsets': ['group describe'],
}

function each(words: string, names: readonly string[]): Record<string, readonly string[]> {
  return Object.fromEntries(words.split(' ').map((word) => [word, names]))
}
