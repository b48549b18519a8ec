//! Nodes, users and the audit trail in version 6.

use super::*;

frozen! {
    enum MemberRole = node::MemberRole { Voter, Learner };
    struct Node = node::Node {
        name: Name, region: Name, address: Option<String>, role: MemberRole, draining: bool, leaving: bool,
        supports: u16, process: ProcessId, starts: u64, started_at: Timestamp, admitted_by: Option<[u8; 32]>,
    };
    struct NodeSpec = node::NodeSpec { name: Name, region: Name, address: Option<String>, supports: u16 };
    struct JoinToken = node::JoinToken { role: MemberRole, expires_at: Timestamp };
    enum Predecessor = node::Predecessor { Nobody, Released(NodeId), Ended(NodeId) };
    enum Role = user::Role { Viewer, Operator, Admin };
    struct UserSpec = user::UserSpec {
        name: Name, role: Role, streams: Vec<NamePattern>, topics: Vec<TopicPattern>,
    } later { extensions };
    struct AccessKey = user::AccessKey { sealed_secret: Vec<u8>, created_at: Timestamp };
    struct User = user::User {
        spec: UserSpec, token: Option<[u8; 32]>, access_keys: Map<String, AccessKey>, version: u64,
        created_at: Timestamp,
    } later { extensions };
    struct Request = audit::Request {
        user: Name, address: String, action: String, subject: String, changes: Vec<Change>,
    };
    struct Change = audit::Change { field: String, before: String, after: String };
    struct Record = audit::Record { number: u64, at: Timestamp, request: Request, result: String, hash: [u8; 32] };
    struct Trail = audit::Trail { records: Vec<Arc<Record>>, bytes: usize, before: [u8; 32] };
}
