// Builds the topic, payload and quota policies (policy/) from the configuration. Reads and compiles the schemas of
// validation.<name>. Called by engine.ts before a change commits, and by cli/check.ts.
// Returns null if none are configured, so that no policy/ code runs.
import type { Absentees } from '../core/auth/auth.ts';
import { errorText } from '../core/base/errors.ts';
import { Metrics } from '../core/base/metrics.ts';
import { readRegularFile } from '../core/base/system/regular-file.ts';
import { parseJsonText } from '../core/base/text/json-error.ts';
import { decodeFile } from '../core/base/text/user-text.ts';
import type { SchemaCheck } from '../core/broker/policy/payload.ts';
import type { Policies, Quotas } from '../core/broker/policy/policy.ts';
import type { Config, Problem, ValidationConfig } from './config/config.ts';
import { ConfigError } from './config/problem.ts';

/** Throws ConfigError listing all schema problems in a configuration. */
export async function checkPolicies(config: Config): Promise<void> {
  await buildPolicies(config, new Metrics());
}

/**
 * Throws ConfigError as checkPolicies() does.
 * @param current gives the present name of a client's listener
 */
export async function buildPolicies(
  config: Config,
  metrics: Metrics,
  current?: Absentees['current'],
): Promise<Policies | null> {
  const { topics, validation } = config;
  const mounts = new Map(config.listeners.map((one) => [one.name, one.mountPoint] as const));
  const mounted = config.listeners.some((one) => one.mountPoint !== '');
  const named =
    topics.rewrite.length + topics.autoSubscribe.length + topics.unpack.length > 0 || topics.exclusiveSubscriptions;
  if (!mounted && !named && !topics.delayed.enable && validation.length === 0) return null;
  const { TopicPolicies } = await import('../core/broker/policy/topics.ts');
  const { enable, maxDelaySeconds, maxMessages, maxBytes, maxShare } = topics.delayed;
  return new TopicPolicies(
    {
      rewrite: topics.rewrite,
      autoSubscribe: topics.autoSubscribe,
      exclusive: topics.exclusiveSubscriptions,
      delayed: enable
        ? { maxSeconds: maxDelaySeconds, messages: maxMessages, bytes: maxBytes, share: maxShare / 100 }
        : null,
      unpack: topics.unpack.length === 0 ? undefined : { filters: topics.unpack, maxBytes: topics.unpackMaxSize },
      mounts,
      current,
    },
    validation.length === 0 ? null : await payloadRules(validation, metrics),
  );
}

/** Returns null if no quotas are configured. */
export async function buildQuotas({ quotas }: Config, metrics: Metrics): Promise<Quotas | null> {
  if (quotas.length === 0) return null;
  const { QuotaSet } = await import('../core/broker/policy/quota.ts');
  return new QuotaSet(quotas, metrics);
}

async function payloadRules(validation: readonly ValidationConfig[], metrics: Metrics) {
  const { PayloadRules } = await import('../core/broker/policy/payload.ts');
  const problems: Problem[] = [];
  const options = [];
  for (const rule of validation) {
    const schema = await schemaOf(rule);
    const key = rule.schemaFile === null ? 'schema' : 'schema_file';
    if (typeof schema === 'string')
      problems.push({ at: rule.source, key: `validation.${rule.name}.${key}`, message: schema });
    else options.push({ ...rule, schema });
  }
  if (problems.length > 0) throw new ConfigError(problems);
  return new PayloadRules(options, metrics);
}

/** Returns null if the rule has no schema, or a string on error. */
async function schemaOf(rule: ValidationConfig): Promise<SchemaCheck | string | null> {
  const { schema, schemaFile } = rule;
  if (schema === null && schemaFile === null) return null;
  const { compileSchema, MAX_SCHEMA_BYTES } = await import('../core/broker/policy/json-schema.ts');
  if (schemaFile === null) return compileSchema(schema ?? '');
  try {
    const text = decodeFile(readRegularFile(schemaFile, MAX_SCHEMA_BYTES), 'json');
    // For the line and column of a syntax error.
    parseJsonText(text);
    return compileSchema(text);
  } catch (error) {
    return errorText(error);
  }
}
