// The valibot schemas that operations are declared with, and the check of a request against them. A message in a
// schema is a requirement that completes "<name> must be", or one of the SENTENCES about the value. Metadata are
// keywords of JSON Schema, for the description.

import * as v from 'valibot';
import { strictBase64 } from '../../../core/base/bytes/base64.ts';
import { PHRASES, phrase } from '../../../core/base/text/phrases.ts';
import { isShared, isTopicFilter, isTopicName } from '../../../core/mqtt/topic.ts';
import type { Json, JsonObject } from '../document.ts';
import { type Answer, fail, isObject } from './answer.ts';

export type Schema<Input = unknown, Output = Input> = v.GenericSchema<Input, Output>;
export type TypeOf<S extends Schema> = v.InferOutput<S>;
/** The checked values of named schemas, such as the parameters of a query. */
export type ValuesOf<Entries extends v.ObjectEntries> = TypeOf<v.ObjectSchema<Entries, undefined>>;

/** Adds keywords such as `description` or `example`. */
export function annotated<S extends Schema>(schema: S, keywords: JsonObject) {
  return v.pipe(schema, v.metadata(keywords));
}

/** The keywords for members that an object must have unless it has one of `others`. They describe, and do not check. */
export function requiredUnless(required: string[], ...others: string[]): JsonObject {
  return { if: { anyOf: others.map((name) => ({ required: [name] })) }, else: { required } };
}

/** The last step of a pipe that the description gives as `schema`, because its own steps would mislead. */
export function describedAs<Value>(schema: Schema) {
  return v.metadata<Value, { schema: Schema }>({ schema });
}

export const TEXT = v.string();
export const NUMBER = v.number();
export const INT = v.pipe(NUMBER, v.integer(PHRASES.wholeNumber));
export const FLAG = v.boolean();
export const SCALAR = v.union([TEXT, NUMBER, FLAG], PHRASES.scalar);
export const MILLISECONDS = annotated(INT, { description: 'milliseconds since the epoch' });
export const ANY = v.custom<Json>(() => true);
/** Passed on as it is: v.record() and v.looseObject() accept lists, and drop members such as "constructor". */
export const ANY_OBJECT = annotated(v.custom<JsonObject>(isObject, 'an object'), {
  type: 'object',
  additionalProperties: true,
});

export const FILLED = v.pipe(TEXT, v.nonEmpty(PHRASES.filledIn));
export const QOS = v.picklist([0, 1, 2]);
export const TOPIC_NAME = v.pipe(TEXT, v.check(isTopicName, PHRASES.isNotTopic));
export const TOPIC_FILTER = v.pipe(
  TEXT,
  v.check((filter) => isTopicFilter(filter) && !isShared(filter), PHRASES.isNotFilter),
);
export const BASE64 = v.pipe(TEXT, v.transform(strictBase64), v.instance(Buffer, 'base64'));

/** An integer within bounds, both inclusive. */
export function whole(least: number, most: number) {
  const range = phrase('numberInRange', { from: least, to: most });
  return v.pipe(v.number(range), v.integer(range), v.minValue(least, range), v.maxValue(most, range));
}

/** A text of items separated by commas. */
export function commaList<Item extends Schema>(item: Item, most: number) {
  return v.pipe(
    TEXT,
    v.transform((text): unknown => text.split(',', most + 1)),
    v.array(item),
    v.maxLength(most, `at most ${most} names with commas`),
    describedAs(TEXT),
  );
}

/** An optional query parameter. */
export function parameter<S extends Schema>(description: string, schema: S): v.OptionalSchema<S, undefined>;
export function parameter<S extends Schema>(
  description: string,
  schema: S,
  fallback: v.InferInput<S>,
): v.OptionalSchema<S, () => v.InferInput<S> & {}>;
export function parameter(description: string, schema: Schema, fallback?: unknown): Schema {
  return v.optional(annotated(schema, { description }), fallback);
}

/** Gives a schema a name, unique in the API, under which the description lists it once. */
export function component<S extends Schema>(name: string, schema: S) {
  return v.pipe(schema, v.title(name));
}

export function arrayOf<S extends Schema>(item: S) {
  return v.pipe(v.array(item), v.readonly());
}

/** A map from names to values of one schema, in a response. */
export function mapOf<S extends Schema>(value: S) {
  return v.record(TEXT, value);
}

/** An object in a response that has more members than those listed. */
export function open<Entries extends v.ObjectEntries>(
  entries: Entries,
): ReturnType<typeof annotated<v.ObjectSchema<Entries, undefined>>> {
  return annotated(v.object(entries), { additionalProperties: true });
}

/** An object in a request: unlike valibot's own, it refuses a list. */
export function given<S extends Schema>(object: S): Schema<v.InferInput<S>, TypeOf<S>> {
  return v.pipe(v.custom<unknown>(isObject, 'an object'), object);
}

/** An object that another stage validates, as it does a file; `schema` describes it and types the client. */
export function checkedElsewhere<S extends Schema>(schema: S): Schema<v.InferInput<S>, JsonObject> {
  return v.pipe(v.custom<JsonObject>(isObject, 'an object'), describedAs(schema));
}

/** A block of the configuration, described by the components of these names (edits/key-schema.ts). */
export function configBlock(...names: string[]): Schema<object, JsonObject> {
  const refs = names.map((name) => ({ $ref: `#/components/schemas/${name}` }));
  return annotated(
    v.custom<JsonObject>(isObject, 'an object'),
    names.length > 1 ? { oneOf: refs } : (refs[0] ?? { type: 'object' }),
  );
}

const SENTENCES = ['isNotTopic', 'isNotFilter'] as const;

const TYPE_WORDS: Readonly<Record<string, string>> = {
  string: 'text',
  number: PHRASES.number,
  boolean: PHRASES.flag,
  array: PHRASES.list,
};

function requirementOf({ type, expected }: v.BaseIssue<unknown>): string {
  if (type !== 'picklist') return TYPE_WORDS[type] ?? 'an object';
  return phrase('oneOf', { choices: String(expected).replaceAll(/["()]/g, '').replaceAll(' | ', ', ') });
}

/** A JSON pointer (RFC 6901). */
export function pointerTo(...keys: readonly unknown[]): string {
  return keys.map((key) => `/${String(key).replaceAll('~', '~0').replaceAll('/', '~1')}`).join('');
}

/** The first thing that is wrong with a value. */
export interface RequestFlaw {
  readonly id: 'missing' | 'value';
  readonly detail: string;
  readonly pointer: string;
}

/**
 * The checked value, with its defaults.
 * @param at the keys that lead to `input` within the body
 */
export function check<S extends Schema>(
  schema: S,
  input: unknown,
  ...at: string[]
): { value: TypeOf<S> } | RequestFlaw {
  const result = v.safeParse(schema, input, { abortPipeEarly: true, message: requirementOf });
  if (result.success) return { value: result.output };
  // A misspelled key comes first: it is why another is missing.
  const {
    kind,
    path = [],
    message,
    expected,
    received,
  } = result.issues.find((issue) => issue.expected === 'never') ?? result.issues[0];
  const keys = [...at, ...path.map(({ key }) => key)];
  const name = keys.findLast((key) => typeof key === 'string') ?? 'the body';
  const pointer = pointerTo(...keys);
  const sentence = SENTENCES.find((id) => PHRASES[id] === message);
  if (sentence !== undefined) return { id: 'value', detail: phrase(sentence, { value: received }), pointer };
  if (path.at(-1)?.origin !== 'key' || kind !== 'schema')
    return { id: 'value', detail: phrase('mustBe', { name, what: message }), pointer };
  return expected === 'never'
    ? { id: 'value', detail: phrase('unknownKeyNamed', { name }), pointer }
    : { id: 'missing', detail: name, pointer };
}

export function refusal({ id, detail, pointer }: RequestFlaw): Answer {
  return fail(id, detail, pointer);
}
