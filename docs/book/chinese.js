// Marks the Chinese pages, and lets the search find Chinese: mdBook's index has only words in Latin letters.
/* global elasticlunr, path_to_root */
{
  const page = location.pathname.slice(new URL(path_to_root || ".", location).pathname.length);
  if (page.startsWith("zh/")) document.documentElement.lang = "zh-CN";

  const searchWords = elasticlunr.Index.prototype.search;
  elasticlunr.Index.prototype.search = function (query, options) {
    if (!/\p{Script=Han}/u.test(query)) return searchWords.call(this, query, options);
    const terms = query.trim().toLowerCase().split(/\s+/);
    const results = [];
    for (const [ref, doc] of Object.entries(this.documentStore.docs)) {
      const [title, body] = [doc.title.toLowerCase(), doc.body.toLowerCase()];
      if (!terms.every((term) => title.includes(term) || body.includes(term))) continue;
      const score = terms.reduce((sum, term) => sum + (title.includes(term) ? 100 : 0) + body.split(term).length, 0);
      // The excerpt is cut at spaces, which Chinese does not have.
      const start = Math.max(0, body.indexOf(terms[0]) - 30);
      results.push({ ref, score, doc: { ...doc, body: doc.body.slice(start, start + 120) } });
    }
    return results.sort((one, other) => other.score - one.score);
  };
}
