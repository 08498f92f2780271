// The requests with which clients read and change the configs of topics, groups and brokers. A broker serves reads from its own metadata,
// and forwards changes to the active controller.
import {
  boolean,
  integer,
  list,
  nullable,
  oneOf,
  struct,
  text,
  withOmittedFallback,
} from '../../base/schema.ts'
import { metadataOffsetSchema } from '../../model/id-schemas.ts'
import { defineApi } from './api.ts'

const resource = oneOf(['topic', 'broker', 'group'])

export const alterConfigs = defineApi({
  key: 33,
  name: 'alter-configs',
  effect: 'change',
  version: 1,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc:
    'Atomically changes topic configs, group configs or dynamic broker configs. Configs that are not listed stay unchanged. ' +
    'Forwarded to the active controller.',
  request: struct({
    /** The resource type; `group` needs version 1. */
    resource,
    /** A topic name, a group id, a broker id, or empty for the cluster-wide broker defaults. */
    name: text(1_000),
    /** A null value resets the config to its default. */
    changes: list(struct({ name: text(200), value: nullable(text(1_000)) }), 100),
    /** Validates the change without applying it. */
    validateOnly: boolean(),
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({
    /** The metadata offset of the change; it takes effect on each broker that has applied this offset. */
    metadataOffset: metadataOffsetSchema,
  }),
  errors: [
    'UNKNOWN_TOPIC_OR_PARTITION',
    'INVALID_TOPIC',
    'INVALID_GROUP_ID',
    'INVALID_CONFIG',
    'POLICY_VIOLATION',
    'UNSUPPORTED_VERSION',
    'INVALID_REQUEST',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})

export const describeConfigs = defineApi({
  key: 34,
  name: 'describe-configs',
  effect: 'read',
  version: 1,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Lists the configs of a topic, of a group or of this broker, or the cluster-wide dynamic configs, including defaults.',
  request: struct({
    /** The resource type; `group` needs version 1. */
    resource,
    /** A topic name, a group id, a broker id, or empty for the cluster-wide broker defaults. */
    name: text(1_000),
  }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    configs: list(
      struct({
        /** The config name. */
        name: text(200),
        /** The current value. */
        value: text(1_000),
        /** Whether the config is unset, so that the default applies. */
        isDefault: boolean(),
        /** The default value. */
        defaultValue: text(1_000),
        /** A description of the allowed values. */
        allowed: text(1_000),
        /** The config's documentation. */
        doc: text(2_000),
        /** Where the value comes from; `node` is the broker's static startup config. */
        source: oneOf(['default', 'topic', 'node', 'all-brokers', 'broker', 'group']),
        /** Whether a change takes effect without a restart. */
        dynamic: boolean(),
        /** false for a config of Kafka that is only stored. */
        hasEffect: withOmittedFallback(boolean(), true),
      }),
      200,
    ),
  }),
  errors: ['UNKNOWN_TOPIC_OR_PARTITION', 'INVALID_GROUP_ID', 'INVALID_REQUEST', 'BROKER_FENCED'],
})

/** The groups in one page of `list-group-configs`. A full page has about 2 MB at most. */
export const GROUP_CONFIGS_PAGE_MAX = 1_000

export const listGroupConfigs = defineApi({
  key: 39,
  name: 'list-group-configs',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Lists the configs that are set for groups and queues, without defaults. A page that is not full is the last.',
  request: struct({
    /** The last group id of the previous page; empty for the first. */
    after: text(1_000),
  }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    /** Sorted by group id. */
    groups: list(
      struct({
        groupId: text(1_000),
        /** The names and values. */
        configs: list(struct({ name: text(200), value: text(1_000) }), 200),
      }),
      GROUP_CONFIGS_PAGE_MAX,
    ),
  }),
  errors: ['BROKER_FENCED'],
})
