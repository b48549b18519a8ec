// Types for the modules that begin with `@ts-check`. `.ci/check-console` generates openapi.d.ts.

import type { components, paths } from "../../openapi.d.ts";

/** The schemas of the API by name. */
export type Api = components["schemas"];

type Method = "get" | "post" | "put" | "delete";

/** Each route, such as `POST /v1/links/{name}:refill`. */
export type Route = {
  [P in keyof paths]: { [M in Method]: paths[P][M] extends object ? `${Uppercase<M>} ${P}` : never }[Method];
}[keyof paths];

type Operation<R extends Route> = R extends `${infer M} ${infer P extends keyof paths}`
  ? paths[P][Lowercase<M> & Method]
  : never;

type Json<T> = T extends { content: { "application/json": infer Value } } ? Value : never;

/** Values for the path, the query and the body of a route. */
export type Parts<R extends Route> =
  Operation<R> extends { parameters: infer P; requestBody?: infer B }
    ? Omit<P, "header" | "cookie"> & { body?: Json<B>; version?: string }
    : never;

/** The answer of a route that has succeeded. */
export type Answer<R extends Route> =
  Operation<R> extends { responses: infer All } ? Json<All[keyof All & (200 | 201 | 202)]> : never;

/** Everything that `el` and `update` take as children. */
export type Content = Node | string | number | false | null | undefined | Content[];

/** The argument of a view: see console.js. */
export interface Page {
  name?: string;
  query: Record<string, string | undefined>;
  root: HTMLElement;
  /** That of the latest overview. */
  revision?: number;
  watch(selection: Parts<"GET /v1/overview">["query"], show: (overview: Api["Overview"]) => void): void;
  load(work: () => Promise<void>, seconds?: number): Promise<void>;
  remember(query: Record<string, string | undefined>): void;
}
