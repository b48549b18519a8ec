//! Arguments of `causeway cluster ...`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use crate::cli::args::Change;

/// The nodes of a cluster.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Create a new cluster with this node as its first member
    ///
    /// Run it on one node only, before its first start. The data directory must be empty.
    Init {
        /// Configuration file of the node
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Create, join or rejoin a cluster automatically, as on Kubernetes
    ///
    /// Run it before every start. It decides by the data directory and the answers of the peers.
    Form(FormArguments),
    /// Join this node to a cluster, before its first start
    ///
    /// Needs a join token from causeway cluster token.
    Join {
        /// cluster.advertise address of any node of the cluster
        #[arg(long, value_name = "HOST:PORT")]
        peer: String,
        /// File with the join token (default: $CAUSEWAY_JOIN_TOKEN)
        #[arg(long, value_name = "FILE")]
        join_token_file: Option<PathBuf>,
        /// Configuration file of the node
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Rejoin the cluster after this node has lost its data
    ///
    /// The node gets a new ID. Any remaining data is moved aside.
    Rejoin {
        /// cluster.advertise address of any node of the cluster
        #[arg(long, value_name = "HOST:PORT")]
        peer: String,
        /// File with a join token; needed only without certificates
        #[arg(long, value_name = "FILE")]
        join_token_file: Option<PathBuf>,
        /// Configuration file of the node
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Back up the cluster's committed state to a file
    Backup {
        /// File to create; it must not exist
        file: PathBuf,
        /// Back up this node's state without a majority; it may be outdated
        #[arg(long)]
        stale: bool,
    },
    /// Restore a backup into a new cluster of one node
    ///
    /// Use it only when no node has its data any more.
    Restore {
        /// File from causeway cluster backup
        file: PathBuf,
        /// Configuration file of the node
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// DANGEROUS: force a new cluster from the data of this stopped node
    ///
    /// Use it only when most voters are lost for good. All other nodes are removed, and changes that only they have are
    /// lost.
    Recover {
        /// Confirm that no other node is running; any that return must rejoin
        #[arg(long)]
        others_are_gone: bool,
        /// Configuration file of the node
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Serve the last known routes from this node without a majority
    ///
    /// Its name server then sends clients to the last known primaries. Use it only if you are sure that nobody fails
    /// over meanwhile.
    ServeRoutes {
        /// Go back to serving only routes that a majority confirms
        #[arg(long)]
        stop: bool,
        /// Configuration file of the node
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Create a single-use token for one node to join
    Token {
        /// Role of the new node: voter, or learner (replicates, but does not vote)
        #[arg(long, value_enum, default_value_t = RoleArgument::Voter, value_name = "ROLE", hide_possible_values = true)]
        role: RoleArgument,
        /// Lifetime of the token in hours, 1 to 168
        #[arg(long, value_parser = clap::value_parser!(u64).range(1..=168), default_value_t = 1, value_name = "N")]
        valid_hours: u64,
    },
    /// List nodes with their roles, health and load
    Nodes,
    /// List queues that are being handed over between nodes
    Moves,
    /// Promote a learner to a voter
    Promote(NodeChange),
    /// Demote a voter to a learner; it keeps its data and queues
    Demote(NodeChange),
    /// Move a node's queues to other nodes, before maintenance
    Drain {
        /// The node and how
        #[command(flatten)]
        node: NodeChange,
        /// Wait until all queues have moved, or none has moved for a minute
        #[arg(long)]
        wait: bool,
        /// Timeout for --wait instead; exits with 7, and draining continues
        #[arg(long, value_name = "SECONDS", requires = "wait")]
        timeout_seconds: Option<u64>,
    },
    /// Let a drained node take queues again
    Undrain(NodeChange),
    /// Remove a node permanently; drain it first
    Remove(NodeChange),
    /// Re-encrypt all secrets with a new key; all nodes must be up
    RotateKey(Change),
    /// Enable the new version's features after all nodes are upgraded
    ///
    /// No node can be downgraded afterwards.
    FinishUpgrade(Change),
    /// Transfer Raft leadership to another voter
    TransferLeader {
        /// New leader (default: the most up-to-date voter)
        #[arg(long, value_name = "NODE")]
        to: Option<String>,
    },
}

/// The nodes that form a cluster by themselves.
#[derive(Debug, Args)]
pub struct FormArguments {
    /// cluster.advertise addresses of all nodes, separated by commas
    #[arg(long, required = true, value_delimiter = ',', value_name = "HOST:PORT")]
    pub peers: Vec<String>,
    /// Node that creates the cluster if no peer has data; the same on all nodes
    #[arg(long, value_name = "NODE")]
    pub founder: Option<String>,
    /// Timeout; exits with 7
    #[arg(long, default_value_t = 3600, value_name = "SECONDS")]
    pub timeout_seconds: u64,
    /// Configuration file of the node
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

/// One node.
#[derive(Debug, Args)]
pub struct NodeChange {
    /// Name of the node
    #[arg(value_name = "NODE")]
    pub name: String,
    /// Only show what would be done
    #[command(flatten)]
    pub change: Change,
}

/// Role of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum RoleArgument {
    /// Votes in Raft.
    Voter,
    /// Has the whole state and copies queues, but does not vote.
    Learner,
}
