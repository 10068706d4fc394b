// Builders for REST body shapes: each yields a JSON Schema and the matching TypeScript type. The route files declare
// their shapes with them; openapi.ts publishes the schemas (2020-12, as in OpenAPI 3.1). Pure; validates nothing.
import type { Json, JsonObject } from '../admin.ts';

export interface Shape<T = unknown> {
  readonly schema: JsonObject;
  /** The named schemas that it refers to, at any depth. */
  readonly components?: Readonly<Record<string, JsonObject>>;
  /** Never set; carries the type. */
  readonly value?: T;
}

/** The type of the values that a shape describes. */
export type TypeOf<S> = S extends Shape<infer T> ? T : never;

type Fields = Readonly<Record<string, Shape>>;
type Merged<T> = { [K in keyof T]: T[K] };
type ObjectOf<F> = Merged<
  { readonly [K in keyof F as K extends `${string}?` ? never : K]: TypeOf<F[K]> } & {
    readonly [K in keyof F as K extends `${infer Name}?` ? Name : never]?: TypeOf<F[K]>;
  }
>;

export const TEXT: Shape<string> = { schema: { type: 'string' } };
export const INT: Shape<number> = { schema: { type: 'integer' } };
export const NUMBER: Shape<number> = { schema: { type: 'number' } };
export const FLAG: Shape<boolean> = { schema: { type: 'boolean' } };
export const SCALAR: Shape<string | number | boolean> = { schema: { type: ['string', 'number', 'boolean'] } };
export const MILLISECONDS = annotated(INT, { description: 'milliseconds since the epoch' });
export const ANY: Shape<Json> = { schema: {} };
/** For object(): there may be more members than those listed. */
export const OPEN = { additionalProperties: true };
export const ANY_OBJECT: Shape<JsonObject> = { schema: { type: 'object', ...OPEN } };

/** The named schemas that any of `shapes` refers to. Throws TypeError if two share a name. */
export function componentsOf(shapes: readonly Shape[]): Record<string, JsonObject> {
  const found: Record<string, JsonObject> = {};
  for (const { components = {} } of shapes) {
    for (const [name, schema] of Object.entries(components)) {
      if (name in found && found[name] !== schema) throw new TypeError(`two components are named ${name}`);
      found[name] = schema;
    }
  }
  return found;
}

/** Refers to a document whose schema is generated from the configuration keys (gateway/key-schema.ts). */
export function ref(name: string): Shape<JsonObject> {
  return { schema: { $ref: `#/components/schemas/${name}` } };
}

/** Gives a shape a name, unique in the API, under which the description lists it once. */
export function component<T>(name: string, { schema, components }: Shape<T>): Shape<T> {
  return { schema: ref(name).schema, components: { ...components, [name]: schema } };
}

/** Adds keywords that leave the type as it is, such as `description`. */
export function annotated<T>(shape: Shape<T>, keywords: JsonObject): Shape<T> {
  return { ...shape, schema: { ...shape.schema, ...keywords } };
}

/** The former name of the member `name` (base/snake-keys.ts). */
export function formerly<T>(name: string, shape: Shape<T>): Shape<T> {
  return annotated(shape, { deprecated: true, description: `deprecated: use ${name}` });
}

export function arrayOf<T>({ schema, components }: Shape<T>): Shape<readonly T[]> {
  return { schema: { type: 'array', items: schema }, components };
}

/** A map from names to values of one shape. */
export function mapOf<T>({ schema, components }: Shape<T>): Shape<Readonly<Record<string, T>>> {
  return { schema: { type: 'object', additionalProperties: schema }, components };
}

export function words<const Words extends readonly string[]>(...values: Words): Shape<Words[number]> {
  return { schema: { type: 'string', enum: values } };
}

/** Makes a shape also accept null. */
export function nullable<T>({ schema, components }: Shape<T>): Shape<T | null> {
  const { type } = schema;
  const simple = typeof type === 'string' && schema.enum === undefined;
  return { schema: simple ? { ...schema, type: [type, 'null'] } : { anyOf: [schema, { type: 'null' }] }, components };
}

/** Alternatives that exclude each other. */
export function oneOf<Shapes extends readonly Shape[]>(...shapes: Shapes): Shape<TypeOf<Shapes[number]>> {
  return { schema: { oneOf: shapes.map(({ schema }) => schema) }, components: componentsOf(shapes) };
}

/** An object; names that end in ? may be absent. */
export function object<F extends Fields>(fields: F, keywords: JsonObject = {}): Shape<ObjectOf<F>> {
  const properties: Record<string, Json> = Object.create(null);
  const required: string[] = [];
  for (const [name, { schema }] of Object.entries(fields)) {
    const optional = name.endsWith('?');
    properties[optional ? name.slice(0, -1) : name] = schema;
    if (!optional) required.push(name);
  }
  return {
    schema: { type: 'object', properties, ...(required.length === 0 ? {} : { required }), ...keywords },
    components: componentsOf(Object.values(fields)),
  };
}
