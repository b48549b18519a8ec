// @ts-check
// Requests by their route in the OpenAPI description, so that the type checker knows their parts and answers.

/** @import { Answer, Parts, Route } from "./types.d.ts" */

import { send } from "./api.js";

/**
 * The request for a route, as `send` and `change` take it.
 * @template {Route} R
 * @param {R} route
 * @param {Parts<R>} parts
 */
export function request(route, parts) {
  const [method, template = ""] = route.split(" ");
  const { path = {}, ...rest } = /** @type {{ path?: Record<string, string | number> }} */ (parts);
  return { method, to: template.replace(/\{(\w+)\}/g, (_, name) => encodeURIComponent(String(path[name]))), ...rest };
}

/**
 * Sends a request, and returns its answer.
 * @template {Route} R
 * @param {R} route
 * @param {Parts<R>} parts
 * @returns {Promise<Answer<R>>}
 */
export function call(route, parts) {
  return send(request(route, parts));
}
