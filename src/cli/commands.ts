// The table of CLI commands. Each command's module declares its arguments, options and subcommands. It is loaded on demand, to keep startup
// fast.
import type { CommandEntry, CommandGroup } from './terminal/command-entry.ts'

/** `vltava --help` lists the commands in this order. */
export const COMMAND_GROUPS: readonly CommandGroup[] = [
  {
    task: 'Send and read records',
    commands: [
      {
        name: 'produce',
        summary: 'send records from the arguments, or one per line from standard input or a file',
        load: async () => (await import('./produce.ts')).addProduceCommand,
      },
      {
        name: 'consume',
        summary: 'read records and print their values to standard output, one per line by default',
        load: async () => (await import('./consume.ts')).addConsumeCommand,
      },
      {
        name: 'get',
        summary: 'print the latest value of a key; exits with 3 if it has none',
        load: async () => (await import('./get.ts')).addGetCommand,
      },
      {
        name: 'erase',
        summary: "permanently erase a key's whole history, or check that its bytes are gone",
        load: async () => (await import('./erase.ts')).addEraseCommand,
      },
      {
        name: 'topic',
        summary: 'create, alter, list, describe and delete topics, and produce and consume their records',
        load: async (args) => (await import('./topic.ts')).loadTopicCommands(args),
      },
    ],
  },
  {
    task: 'Run brokers',
    commands: [
      {
        name: 'cluster',
        summary: 'run a local cluster; check, balance or move any cluster',
        load: async () => (await import('./cluster/cluster.ts')).addClusterCommands,
      },
      {
        name: 'serve',
        summary: 'run one node as a broker, a controller or both, standalone or (with --peers) in a cluster',
        load: async () => (await import('./serve.ts')).addServeCommand,
      },
      {
        name: 'gateway',
        summary: 'serve records, keys and resumable streams over HTTP',
        load: async () => (await import('./gateway.ts')).addGatewayCommand,
      },
      {
        name: 'health',
        summary: 'check whether the node on this machine is ready, for probes and rolling restarts',
        load: async () => (await import('./health.ts')).addHealthCommand,
      },
      {
        name: 'demo',
        summary:
          'start three brokers, kill the leader with SIGKILL while records stream in, and count lost records; --list shows more stories',
        load: async () => (await import('./demo.ts')).addDemoCommand,
      },
    ],
  },
  {
    task: 'Manage consumers and jobs',
    commands: [
      {
        name: 'group',
        summary: 'list consumer groups, show their lag, reset their committed offsets, and delete them',
        load: async () => (await import('./group.ts')).addGroupCommands,
      },
      {
        name: 'queue',
        summary: 'list queues and their jobs, retry jobs, and pause, pin, reset or delete a queue',
        load: async () => (await import('./queue.ts')).addQueueCommands,
      },
      {
        name: 'timer',
        summary: 'create schedules; list and cancel them and delayed records',
        load: async () => (await import('./timer.ts')).addTimerCommands,
      },
      {
        name: 'dlq',
        summary: 'list dead letters, replay them or skip them',
        load: async () => (await import('./dlq.ts')).addDlqCommands,
      },
      {
        name: 'transaction',
        summary: 'list open and hanging transactions, describe them and abort them',
        load: async () => (await import('./transaction.ts')).addTransactionCommands,
      },
    ],
  },
  {
    task: 'Operate a cluster',
    commands: [
      {
        name: 'broker',
        summary: 'list, cordon and decommission brokers',
        load: async () => (await import('./broker.ts')).addBrokerCommands,
      },
      {
        name: 'partition',
        summary: 'elect partition leaders, promote and demote replicas, and reassign partitions',
        load: async () => (await import('./partition.ts')).addPartitionCommands,
      },
      {
        name: 'quorum',
        summary: 'show the controller quorum and change its voters',
        load: async () => (await import('./quorum.ts')).addQuorumCommands,
      },
      {
        name: 'standby',
        summary: 'keep a copy of the cluster in another region, and show what a recovery on it would lose',
        load: async () => (await import('./standby.ts')).addStandbyCommands,
      },
      {
        name: 'config',
        summary: 'show and change topic configs and dynamic broker settings, without a restart',
        load: async () => (await import('./config.ts')).addConfigCommands,
      },
      {
        name: 'apply',
        summary: 'make topics, configs, ACLs and quotas match a file; deletes nothing unless asked',
        load: async () => (await import('./apply/apply.ts')).addApplyCommand,
      },
      {
        name: 'export',
        summary: 'write the topics, configs, ACLs and quotas of a cluster as a file for apply',
        load: async () => (await import('./apply/export.ts')).addExportCommand,
      },
    ],
  },
  {
    task: 'Control access',
    commands: [
      {
        name: 'user',
        summary: 'create, list and delete users, and change their passwords',
        load: async () => (await import('./security/user.ts')).addUserCommands,
      },
      {
        name: 'acl',
        summary: 'add, list and remove ACLs',
        load: async () => (await import('./security/acl.ts')).addAclCommands,
      },
      {
        name: 'token',
        summary: 'create short-lived authentication tokens that are limited to some topics',
        load: async () => (await import('./security/token.ts')).addTokenCommands,
      },
      {
        name: 'quota',
        summary: 'set and show quotas for users, client ids and IP addresses',
        load: async () => (await import('./security/quota.ts')).addQuotaCommands,
      },
    ],
  },
  {
    task: 'Back up and migrate',
    commands: [
      {
        name: 'backup',
        summary: 'create, list, verify and delete backups',
        load: async () => (await import('./object-storage/backup.ts')).addBackupCommands,
      },
      {
        name: 'restore',
        summary: 'restore a cluster or one topic from a backup',
        load: async () => (await import('./object-storage/restore.ts')).addRestoreCommand,
      },
      {
        name: 'store',
        summary: "take over the cluster's prefix in the object store",
        load: async () => (await import('./object-storage/store.ts')).addStoreCommands,
      },
      {
        name: 'migrate',
        summary: 'move from Apache Kafka with MirrorMaker 2: plan the copy, verify it, and switch',
        load: async () => (await import('./migrate/migrate.ts')).addMigrateCommands,
      },
    ],
  },
  {
    task: 'Diagnose and test',
    commands: [
      {
        name: 'explain',
        summary: "show every change of a partition's leader and ISR, with its time and its cause",
        load: async () => (await import('./explain.ts')).addExplainCommand,
      },
      {
        name: 'log',
        summary: 'inspect the data files of a node without changing them',
        load: async () => (await import('./log.ts')).addLogCommands,
      },
      {
        name: 'bench',
        summary: 'measure the throughput and latency of a cluster',
        load: async () => (await import('./bench/bench.ts')).addBenchCommands,
      },
      {
        name: 'chaos',
        summary: 'inject faults into a local cluster and check its guarantees',
        load: async () => (await import('./chaos/chaos.ts')).addChaosCommands,
      },
      {
        name: 'verify',
        summary: 'check a recorded client history for lost, duplicated, reordered and phantom records',
        load: async () => (await import('./verify.ts')).addVerifyCommand,
      },
    ],
  },
  {
    task: 'Set up the CLI',
    commands: [
      {
        name: 'profile',
        summary: 'save the addresses and credentials of clusters, and switch between them',
        load: async () => (await import('./security/profile.ts')).addProfileCommands,
      },
      {
        name: 'completion',
        summary: 'print a shell completion script for bash, zsh or fish',
        load: async () => (await import('./completion.ts')).addCompletionCommand,
      },
      {
        name: 'version',
        summary: 'print the version of this command',
        load: async () => (await import('./version.ts')).addVersionCommand,
      },
    ],
  },
]

export const COMMANDS: readonly CommandEntry[] = COMMAND_GROUPS.flatMap(({ commands }) => commands)
