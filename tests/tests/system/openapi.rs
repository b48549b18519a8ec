//! The OpenAPI document is valid, and a node answers as it says.

use std::fs;

use causeway_tests::members::succeeded;
use causeway_tests::python;
use causeway_tests::scenario::node::{Node, NodeSettings};

/// Random requests for each operation, besides those with extreme values.
const EXAMPLES: &str = "10";

/// Checks of every response.
const CHECKS: &str = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance";

/// Tests all operations of the document, with options of the tool and of this run.
fn check(node: &Node, document: &str, of_tool: &[&str], of_run: &[&str]) {
    let (url, token) = (format!("http://{}", node.address()), format!("Authorization: Bearer {}", node.token()));
    let run = ["run", document, "--url", &url, "-H", &token, "--checks", CHECKS, "--max-examples", EXAMPLES];
    python::tool("schemathesis", &[of_tool, &run, &["--seed", "1"], of_run].concat());
}

#[test]
fn a_node_answers_as_the_document_says() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = Node::member(folder.path(), "node-1", "here", &NodeSettings::default());
    succeeded(&node.command(&["cluster", "init", "--config", node.config().to_str().unwrap()]));
    node.start_first();
    let document = folder.path().join("openapi.json");
    fs::write(&document, node.get("/openapi.json").to_string()).unwrap();
    let document = document.to_str().unwrap();
    python::tool("openapi-spec-validator", &[document]);

    // The tool waits ten seconds for each endless answer. The next run asks for overviews that end.
    check(&node, document, &[], &["--exclude-path", "/v1/overview"]);

    // Everything with the name `thing` exists. Its instances do not answer, so requests that need them are left out.
    for command in [
        "instance add thing --region here --name-server 127.0.0.1:1",
        "instance add other --region there --name-server 127.0.0.1:2",
        "stream create thing --from thing/orders --to other/orders",
        "user create thing --role viewer",
    ] {
        succeeded(&node.command(&command.split(' ').collect::<Vec<_>>()));
    }
    let names = folder.path().join("names.toml");
    fs::write(&names, "[parameters]\n\"path.name\" = \"thing\"\n\"query.watch\" = false\n").unwrap();
    let names = names.to_str().unwrap();
    let with_instances = "^/v1/(streams:preview|instances/[^/]+/(topics|messages?)|migrations/[^/]+:(assess|finish))$";
    let left_out =
        ["--exclude-method", "DELETE", "--exclude-path-regex", with_instances, "--exclude-name", "POST /v1/buses"];
    check(&node, document, &["--config-file", names], &left_out);
}
